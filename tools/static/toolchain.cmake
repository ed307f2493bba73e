# The CMake toolchain of a static build: COMPILER and GNU's binutils for TRIPLE, with no headers or libraries but those in
# SYSROOT (sysroot.sh). COMPILER is clang, or a gcc for TRIPLE.
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES COMPILER TRIPLE SYSROOT)
set(CMAKE_SYSTEM_NAME Linux)
string(REGEX MATCH "^[^-]+" CMAKE_SYSTEM_PROCESSOR ${TRIPLE})
set(CMAKE_C_COMPILER ${COMPILER})
set(CMAKE_C_COMPILER_TARGET ${TRIPLE}) # only clang reads it
find_program(CMAKE_LINKER ${TRIPLE}-ld REQUIRED)
find_program(CMAKE_OBJCOPY ${TRIPLE}-objcopy REQUIRED)
find_program(CMAKE_AR ${TRIPLE}-ar REQUIRED)
find_program(CMAKE_RANLIB ${TRIPLE}-ranlib REQUIRED)
set(CMAKE_SYSROOT ${SYSROOT})
set(CMAKE_LIBRARY_ARCHITECTURE ${TRIPLE})
foreach(kind LIBRARY INCLUDE PACKAGE)
    set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(ENV{PKG_CONFIG_LIBDIR} ${SYSROOT}/usr/lib/${TRIPLE}/pkgconfig)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${SYSROOT})
unset(ENV{PKG_CONFIG_PATH})

# gcc searches some directories of its own before the sysroot, so the paths are spelled out.
execute_process(COMMAND ${COMPILER} -print-file-name=include OUTPUT_VARIABLE compiler_headers OUTPUT_STRIP_TRAILING_WHITESPACE)
file(GLOB runtime_libraries ${SYSROOT}/usr/lib/gcc/${TRIPLE}/*)
set(CMAKE_C_FLAGS_INIT "-nostdinc -isystem ${compiler_headers} -isystem ${SYSROOT}/usr/include/${TRIPLE} \
-isystem ${SYSROOT}/usr/include -fstack-protector-strong -D_FORTIFY_SOURCE=2 -fdata-sections")
set(CMAKE_EXE_LINKER_FLAGS_INIT "-B${SYSROOT}/usr/lib/${TRIPLE} -L${SYSROOT}/usr/lib/${TRIPLE} -L${runtime_libraries}")
set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY CACHE STRING "")
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "arm")
    # The sysroot's libraries have a 64-bit time_t. Stack traces need the unwind tables.
    string(APPEND CMAKE_C_FLAGS_INIT " -D_FILE_OFFSET_BITS=64 -D_TIME_BITS=64 -funwind-tables")
    # These are the processors of Debian's armhf. clang's default for the triple depends on who built it.
    string(APPEND CMAKE_C_FLAGS_INIT " -march=armv7-a -mfpu=vfpv3-d16 -mthumb")
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    # These processors reorder instructions themselves, and code in its original order compresses 4% better.
    add_compile_options("$<$<C_COMPILER_ID:GNU>:-fno-schedule-insns2;-fno-align-jumps;-fno-align-labels>")
    add_link_options(-Wl,-z,pack-relative-relocs) # saves 800 kB; Debian 12's linker cannot do it for ARM
endif()

# The unit tests are linked statically, too, so that qemu needs no loader. pkg-config names only what a shared OpenSSL needs.
add_link_options("$<$<NOT:$<STREQUAL:$<TARGET_PROPERTY:NAME>,midge-static>>:-static>")
set(CMAKE_C_STANDARD_LIBRARIES "-lz -lzstd -latomic")
