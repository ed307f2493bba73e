# The allocator of the server program (server/heap/allocator.h). Libraries, tools and test programs never link it.
#
# "auto" takes jemalloc on x86-64 if its archive is installed. Other processors have kernels with several page sizes, and a
# jemalloc that was built for smaller pages than the kernel's refuses to start, so there it must be requested.
set(MIDGE_MALLOC auto CACHE STRING "the server's allocator: auto, jemalloc or system")
set_property(CACHE MIDGE_MALLOC PROPERTY STRINGS auto jemalloc system)
include(CheckCSourceCompiles)

# Links a copy of jemalloc in which the four functions that heap_samples.c defines have the prefix "jemalloc_".
function(midge_link_jemalloc target archive)
    set(copy ${CMAKE_BINARY_DIR}/libjemalloc_prefixed.a)
    foreach(name malloc calloc realloc free)
        list(APPEND renames --redefine-sym ${name}=jemalloc_${name})
    endforeach()
    add_custom_command(OUTPUT ${copy} DEPENDS ${archive} VERBATIM
        COMMAND ${CMAKE_OBJCOPY} --strip-debug ${renames} ${archive} ${copy} COMMENT "jemalloc")
    add_custom_target(${target}-jemalloc DEPENDS ${copy})
    add_dependencies(${target} ${target}-jemalloc)
    target_link_libraries(${target} PRIVATE ${copy} m Threads::Threads ${CMAKE_DL_LIBS})
endfunction()

# midge_allocator(TARGET): adds the allocator and, where the platform allows them, heap profiles to the program.
function(midge_allocator target)
    if(NOT MIDGE_MALLOC MATCHES "^(auto|jemalloc|system)$")
        message(FATAL_ERROR "MIDGE_MALLOC must be auto, jemalloc or system, not '${MIDGE_MALLOC}'")
    endif()
    set(dir ${PROJECT_SOURCE_DIR}/server/heap)
    set(sources ${dir}/allocator_system.c)
    if(NOT MIDGE_SANITIZE AND NOT CMAKE_C_FLAGS MATCHES "-fsanitize=") # a sanitizer has its own allocator
        if(MIDGE_MALLOC STREQUAL "jemalloc" OR (MIDGE_MALLOC STREQUAL "auto" AND CMAKE_SYSTEM_NAME STREQUAL "Linux" AND
            CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64"))
            find_library(JEMALLOC_ARCHIVE NAMES libjemalloc_pic.a)
            set(jemalloc ${JEMALLOC_ARCHIVE})
        endif()
        if(MIDGE_MALLOC STREQUAL "jemalloc" AND NOT jemalloc)
            message(FATAL_ERROR "MIDGE_MALLOC is jemalloc, but libjemalloc_pic.a was not found")
        endif()
        if(jemalloc)
            set(sources ${dir}/allocator_jemalloc.c ${dir}/heap_samples.c)
            set_property(SOURCE ${dir}/heap_samples.c APPEND PROPERTY COMPILE_DEFINITIONS HEAP_ON_JEMALLOC)
            midge_link_jemalloc(${target} ${jemalloc})
        else()
            # This links only with a shared glibc.
            check_c_source_compiles("#include <stddef.h>
                void *__libc_malloc(size_t);
                void *malloc(size_t n) { return __libc_malloc(n); }
                int main(void) { return 0; }" MIDGE_CAN_WRAP_MALLOC)
            if(MIDGE_CAN_WRAP_MALLOC)
                list(APPEND sources ${dir}/heap_samples.c)
            endif()
        endif()
    endif()
    midge_warnings_for(${sources})
    target_sources(${target} PRIVATE ${sources})
endfunction()
