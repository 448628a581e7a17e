/* SPDX-License-Identifier: MIT */
/*
 * wrap.h - replaces a function for all of src/, through the linker's --wrap.
 *
 * meson.build collects the names from lines that begin with WRAP, so name and type stay on the
 * first line. Calls from shared libraries, and within the file that defines the function, are not
 * replaced.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_WRAP_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_WRAP_H

/* Declares the original as __real_NAME, and begins the definition of its replacement. */
#define WRAP(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

#endif
