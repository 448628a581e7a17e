/* SPDX-License-Identifier: MIT */
/*
 * keys.h - the cluster's pre-shared keys: a node authenticates with any one of them.
 *
 * The text has one key per line, as `raftfs --new-key` prints it: 64 hexadecimal digits. The word
 * `none` stands for no key: nodes without one are admitted, over plaintext. Spaces, empty lines and
 * `#` comments are ignored.
 *
 * A node dials with the first key and accepts all. So key rotation takes three steps, each on all
 * nodes before the next: add the new line, move it to the front, remove the old one.
 *
 * A key has a public ID for handshakes and log messages: a hash that reveals nothing of the key.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_RAFT_NET_KEYS_H
#define RAFTFS_RAFT_NET_KEYS_H

#include <stddef.h>
#include <stdint.h>

enum {
    KEYS_MAX = 16,
    KEY_SECRET_BYTES = 32,
    KEY_ID_BYTES = 8,
    KEY_TEXT_BYTES = 2 * KEY_SECRET_BYTES + 1,
    KEY_NAME_BYTES = 2 * KEY_ID_BYTES + 1,
    KEYS_WHY_BYTES = 256,
};

/* All 0: none. */
struct key {
    uint8_t id[KEY_ID_BYTES];
    uint8_t secret[KEY_SECRET_BYTES];
};

struct keys {
    unsigned count; /* at least 1 once they are read */
    struct key list[KEYS_MAX];
};

/* Generates a random key; 0 or a negative errno. */
int key_new(char text[KEY_TEXT_BYTES]);

/* The key with this secret, and its ID. */
struct key key_from_secret(const uint8_t secret[KEY_SECRET_BYTES]);

bool key_is_none(const struct key *key);

/* Its id in hexadecimal digits, or "none". */
void key_name(const struct key *key, char name[KEY_NAME_BYTES]);

/* False: `why` names the invalid line. */
bool keys_parse(struct keys *keys, const char *text, size_t bytes, char why[KEYS_WHY_BYTES]);

/* The key with this ID, all zeroes meaning `none`; NULL if there is no such key. */
const struct key *keys_find(const struct keys *keys, const uint8_t id[KEY_ID_BYTES]);

/* Whether nodes without a key are admitted. */
bool keys_take_none(const struct keys *keys);

#endif
