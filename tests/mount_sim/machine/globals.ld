/*
 * The files of src/ whose global variables belong to one process (daemon.h). In the coverage build
 * each variable has its own section, and the counters in .bss.__gcov0.* must stay shared.
 */
SECTIONS {
    .daemon_globals : ALIGN(64) {
        daemon_globals_begin = .;
        *base_thread.c.o(.data* .bss .bss.[!_]*)
        *caller_inquiry.c.o(.data* .bss .bss.[!_]*)
        *disk_disk_watch.c.o(.data*) /* only its list of calls */
        *disk_keep_free.c.o(.data* .bss .bss.[!_]*)
        *keeper_supervisor.c.o(.data* .bss .bss.[!_]*)
        *sqlite_shm.c.o(.data* .bss .bss.[!_]*)
        . = ALIGN(8);
        daemon_globals_end = .;
    }
}
INSERT AFTER .data;
