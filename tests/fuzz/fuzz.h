/* SPDX-License-Identifier: MIT */
/*
 * fuzz.h - a small coverage-guided fuzzer for decoders.
 *
 *     fuzz-NAME CORPUS ROUNDS [SEED]
 *
 * Inputs from the corpus are mutated at random. Each is in an allocation of its exact size, so that
 * the sanitizers catch an overrun by one byte. An input that reaches new code is mutated further,
 * and printed as a corpus line; one that makes the decoder abort is printed on standard error. The
 * seed determines the run. The code under test is compiled with -fsanitize-coverage=trace-pc
 * (meson.build).
 *
 * A corpus has one input per line, in hexadecimal; spaces and `#` comments are ignored. To extend
 * it:
 *
 *     timeout 600 fuzz-frames corpus/frames.hex 1000000000000 7 >> corpus/frames.hex
 */
#ifndef RAFTFS_FUZZ_H
#define RAFTFS_FUZZ_H

#include <stddef.h>
#include <stdint.h>

/* Each fuzzer's own: decodes the input, and aborts if what comes out cannot be right. */
void fuzz_one(const uint8_t *input, size_t bytes);

/* Aborts unless `encoded` is what the input begins with. */
void fuzz_expect(const void *encoded, size_t encoded_bytes, const void *input, size_t bytes);

#endif
