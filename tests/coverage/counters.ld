/* SPDX-License-Identifier: MIT */
/* Gives gcov's counters pages of their own, for counters.c. It needs -fdata-sections. */
SECTIONS
{
    .counters (NOLOAD) : ALIGN(CONSTANT(MAXPAGESIZE))
    {
        HIDDEN(counters_begin = .);
        *(.bss.__gcov0.*)
        . = ALIGN(CONSTANT(MAXPAGESIZE));
        HIDDEN(counters_end = .);
    }
    HIDDEN(build_id_note = ADDR(.note.gnu.build-id));
}
INSERT AFTER .bss;
