/* The files of src/ whose global variables belong to one process (daemon.h). */
SECTIONS {
    .daemon_globals : ALIGN(64) {
        daemon_globals_begin = .;
        *base_thread.c.o(.data .data.rel .data.rel.local .bss)
        *caller_inquiry.c.o(.data .data.rel .data.rel.local .bss)
        *disk_disk_watch.c.o(.data .data.rel .data.rel.local) /* only its list of calls */
        *disk_keep_free.c.o(.data .data.rel .data.rel.local .bss)
        *keeper_supervisor.c.o(.data .data.rel .data.rel.local .bss)
        *sqlite_shm.c.o(.data .data.rel .data.rel.local .bss)
        . = ALIGN(8);
        daemon_globals_end = .;
    }
}
INSERT AFTER .data;
