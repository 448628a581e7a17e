/* SPDX-License-Identifier: MIT */
/* page.h - the files in page/, which are compiled into the program. */
#ifndef RAFTFS_HTTP_PAGE_H
#define RAFTFS_HTTP_PAGE_H

#include <stddef.h>

extern const unsigned char index_html[], page_css[], page_js[], keys_js[], editor_js[], icon_svg[];
extern const size_t index_html_bytes, page_css_bytes, page_js_bytes, keys_js_bytes, editor_js_bytes,
    icon_svg_bytes;

#endif
