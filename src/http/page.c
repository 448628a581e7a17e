/* SPDX-License-Identifier: MIT */
/*
 * In its direct mode ccache overlooks #embed, and would return the object of an older page. It
 * leaves that mode for a file that names __TIME__, as this comment does.
 */
#include "http/page.h"

const unsigned char index_html[] = {
#embed "page/index.html"
};
const size_t index_html_bytes = sizeof(index_html);

const unsigned char page_css[] = {
#embed "page/page.css"
};
const size_t page_css_bytes = sizeof(page_css);

const unsigned char page_js[] = {
#embed "page/page.js"
};
const size_t page_js_bytes = sizeof(page_js);

const unsigned char keys_js[] = {
#embed "page/keys.js"
};
const size_t keys_js_bytes = sizeof(keys_js);

const unsigned char editor_js[] = {
#embed "page/editor.js"
};
const size_t editor_js_bytes = sizeof(editor_js);

const unsigned char icon_svg[] = {
#embed "page/icon.svg"
};
const size_t icon_svg_bytes = sizeof(icon_svg);
