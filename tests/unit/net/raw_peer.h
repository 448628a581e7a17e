/* SPDX-License-Identifier: MIT */
/* raw_peer.h - a net under test (node1), and a peer (node2) that speaks to it in raw bytes. */
#ifndef RAFTFS_TESTS_RAW_PEER_H
#define RAFTFS_TESTS_RAW_PEER_H

#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "formats/level.h"
#include "raft/net/net_state.h"

extern uv_loop_t loop;
extern struct raft_net *net;
extern struct keyring *keyring;
extern unsigned ups;

/* What commit 7478b5e sends: node2, member 2 of cluster 7, dials node1, member 1, on lane 0. */
static const char hello_5[] = "\0raftfs\n"
                              "\x05\0"
                              "\x07\0\0\0\0\0\0\0"
                              "\x02\0\0\0\0\0\0\0"
                              "\x05\0node2"
                              "\x0b\0"
                              "127.0.0.1:2"
                              "\x01\0\0\0\0\0\0\0"
                              "\x05\0node1"
                              "\0"
                              "\x63\0\0\0\0\0\0\0";

int open_net(void);
int setup(void **state);
int setup_with_a_key(void **state);
int teardown(void **state);
int call(void);
void send_frame(int fd, enum wire_type type, const void *body, size_t bytes);
void wait_readable(int fd);

/* The next frame, which these tests expect in one piece; its body ends with a NUL. */
struct wire_header receive_frame(int fd, char body[WIRE_MAX_GREETING_BYTES]);

/* A hello as that version sends it; 7 has a field more than 6. Returns its bytes. */
size_t hello(uint8_t version, uint8_t level, char out[WIRE_MAX_GREETING_BYTES]);

int listen_as_node2(struct sockaddr_in *address);
void make_node2_a_member_at(const char *address);

/* Returns its listener. */
int make_node2_a_member(void);

int accept_dial(int listener);

#endif
