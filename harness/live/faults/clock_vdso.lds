/* Lays out clock_vdso.c as the kernel does its vDSO: one segment, in which addresses are offsets. */
ENTRY(boot)

PHDRS {
    text PT_LOAD FLAGS(5) FILEHDR PHDRS;
    dynamic PT_DYNAMIC FLAGS(4); /* glibc would relocate it, if it were writable */
}

SECTIONS {
    . = SIZEOF_HEADERS;
    .hash : { HIDDEN(image = . - SIZEOF_HEADERS); *(.hash) } :text
    .dynsym : { *(.dynsym) }
    .dynstr : { *(.dynstr) }
    .gnu.version : { *(.gnu.version) }
    .gnu.version_d : { *(.gnu.version_d) }
    .dynamic : { *(.dynamic) } :text :dynamic
    .rodata : { *(.rodata*) *(.got*) } :text
    .text : { *(.text*) }
    /DISCARD/ : { *(.note*) *(.eh_frame*) *(.comment) }
}

VERSION {
    LINUX_2.6 { global: __vdso_*; local: *; };
    LINUX_2.6.39 { global: __kernel_*; };
}
