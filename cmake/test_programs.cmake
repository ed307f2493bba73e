# Builds the tests that are found by pattern. tests/README.md describes the directories.
#
# The files test_*.c of a directory are linked into one program, such as unit_store. The link tests/test_NAME runs the
# tests of one file (tests/support/unit.h). The directory's other C files are a library, such as midge-unit_store, and
# each main_NAME.c is a tool. A program links the libraries of the simulations whose headers it includes.
#
# The linker replaces each function for which a file defines a __wrap_ function. That affects a whole program, so such a
# test file, and each test_*_bugs.c, gets a program of its own.
set(MIDGE_TEST_ROOT ${PROJECT_SOURCE_DIR}/tests)

# midge_test_libraries(CUNIT): defines the libraries that tests link.
function(midge_test_libraries cunit)
    add_library(midge-unit-main STATIC ${MIDGE_TEST_ROOT}/support/unit_main.c)
    target_compile_options(midge-unit-main PRIVATE ${MIDGE_WARNINGS} -O0 -U_FORTIFY_SOURCE) # test_profile looks for main on the stack.
    target_include_directories(midge-unit-main PUBLIC ${MIDGE_TEST_ROOT}/support ${MIDGE_TEST_ROOT})
    target_link_libraries(midge-unit-main PUBLIC ${cunit})

    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${MIDGE_TEST_ROOT}/sim/*.c)
    add_library(midge-sim STATIC ${sources})
    target_compile_options(midge-sim PRIVATE ${MIDGE_WARNINGS})
    target_include_directories(midge-sim PUBLIC ${MIDGE_TEST_ROOT}/support ${MIDGE_TEST_ROOT})
    target_link_libraries(midge-sim PUBLIC midge-server)

    # For the programs that use sim_alloc.h.
    add_library(midge-sim-alloc INTERFACE)
    target_link_libraries(midge-sim-alloc INTERFACE midge-sim ${CMAKE_DL_LIBS})
    foreach(function malloc calloc aligned_alloc realloc reallocarray strdup strndup asprintf vasprintf free
            must_malloc must_calloc must_realloc must_aligned_alloc must_strdup must_copy_as_string must_asprintf)
        target_link_options(midge-sim-alloc INTERFACE -Wl,--wrap=${function})
    endforeach()
endfunction()

# midge_read_sources(FILE...): sets `wrapped` to the functions that the files replace, and `used` to the libraries whose
# headers they include.
function(midge_read_sources)
    set(found "")
    foreach(file ${ARGN})
        file(READ ${file} text)
        string(REGEX MATCHALL "__(wrap|real)_[a-z_0-9]+\\(|\"simulations/[a-z_]+/|\"sim/sim_alloc" matches "${text}")
        list(APPEND found ${matches})
    endforeach()
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${ARGN})
    list(TRANSFORM found REPLACE "^__real_" "__wrap_") # A macro may define the wrapper.
    list(REMOVE_DUPLICATES found)
    set(wrapped ${found})
    list(FILTER wrapped INCLUDE REGEX "^__wrap_")
    list(TRANSFORM wrapped REPLACE "^__wrap_(.*).$" "\\1")
    list(FILTER found EXCLUDE REGEX "^__wrap_")
    list(TRANSFORM found REPLACE "^\"simulations/(.*)/$" "midge-simulations_\\1")
    list(TRANSFORM found REPLACE "^\"sim/sim_alloc$" "midge-sim-alloc")
    set(wrapped ${wrapped} PARENT_SCOPE)
    set(used ${found} PARENT_SCOPE)
endfunction()

# midge_test_executable(NAME DIRECTORY SOURCE...): a program of test cases. They compile three times as fast without
# optimization, and spend their time in the server and the simulator.
function(midge_test_executable name directory)
    add_executable(${name} ${ARGN})
    target_compile_options(${name} PRIVATE ${MIDGE_WARNINGS} -O0 -U_FORTIFY_SOURCE)
    target_link_libraries(${name} PRIVATE midge-unit-main)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${directory})
    set_property(GLOBAL APPEND PROPERTY MIDGE_TEST_SOURCES ${ARGN})
endfunction()

# midge_link_sources(TARGET SCOPE FILE...): links what the files use, and applies their wrappers.
function(midge_link_sources target scope)
    midge_read_sources(${ARGN})
    list(REMOVE_ITEM used ${target})
    target_link_libraries(${target} ${scope} ${used})
    foreach(function ${wrapped})
        # GNU ld has passed an archive of wrappers when the server refers to one, so the symbol is requested in advance.
        target_link_options(${target} ${scope} -Wl,--wrap=${function},--undefined=__wrap_${function})
    endforeach()
endfunction()

# midge_directory_library(DIRECTORY): defines the library of a directory below tests/. It includes the subdirectories
# of a simulation. The tests of the codec link nothing else of the server, because the codec must stand alone.
function(midge_directory_library directory)
    string(REPLACE / _ library midge-${directory})
    if(directory MATCHES "^simulations/")
        file(GLOB_RECURSE files CONFIGURE_DEPENDS ${MIDGE_TEST_ROOT}/${directory}/*.[ch])
    else()
        file(GLOB files CONFIGURE_DEPENDS ${MIDGE_TEST_ROOT}/${directory}/*.[ch])
    endif()
    list(FILTER files EXCLUDE REGEX "/(test|main)_[^/]*\\.c$")
    set(scope INTERFACE)
    if(files MATCHES "\\.c(;|$)")
        set(scope PUBLIC)
        add_library(${library} STATIC ${files})
        target_compile_options(${library} PRIVATE ${MIDGE_WARNINGS})
        if(NOT directory MATCHES "^simulations/")
            target_compile_options(${library} PRIVATE -O0 -U_FORTIFY_SOURCE)
            target_link_libraries(${library} PRIVATE midge-unit-main)
        endif()
    else()
        add_library(${library} INTERFACE)
    endif()
    midge_link_sources(${library} ${scope} ${files})
    if(directory STREQUAL "unit/codec")
        target_link_libraries(${library} ${scope} midge-codec)
    else()
        target_link_libraries(${library} ${scope} midge-sim)
    endif()
endfunction()

# midge_directory_programs(DIRECTORY OUTPUT): defines the test programs of a directory below tests/, and makes a link in
# OUTPUT for each test file. Sets `tests` to the names of these links, each of which is also a target.
function(midge_directory_programs directory output)
    string(REPLACE / _ stem ${directory})
    file(GLOB sources CONFIGURE_DEPENDS ${MIDGE_TEST_ROOT}/${directory}/test_*.c)
    file(MAKE_DIRECTORY ${output})
    set(tests "")
    set(programs "")
    foreach(source ${sources})
        get_filename_component(name ${source} NAME_WE)
        midge_read_sources(${source})
        set(program ${stem})
        if(wrapped OR name MATCHES "_bugs$")
            string(REGEX REPLACE "^test_" "${stem}-" program ${name})
        endif()
        list(APPEND programs ${program})
        list(APPEND sources_${program} ${source})
        list(APPEND tests ${name})
        add_custom_target(${name})
        add_dependencies(${name} ${program})
        file(REMOVE ${output}/${name})
        file(CREATE_LINK ${program} ${output}/${name} SYMBOLIC)
    endforeach()
    list(REMOVE_DUPLICATES programs)
    foreach(program ${programs})
        midge_test_executable(${program} ${output} ${sources_${program}})
        target_link_libraries(${program} PRIVATE midge-${stem})
        midge_link_sources(${program} PRIVATE ${sources_${program}})
    endforeach()
    set(tests ${tests} PARENT_SCOPE)
endfunction()

# midge_test_directories(RESULT): sets RESULT to the directories with C files in tests/unit, tests/cases and
# tests/simulations, relative to tests/.
function(midge_test_directories result)
    file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${MIDGE_TEST_ROOT} ${MIDGE_TEST_ROOT}/unit/*.c ${MIDGE_TEST_ROOT}/cases/*.c)
    file(GLOB simulations CONFIGURE_DEPENDS RELATIVE ${MIDGE_TEST_ROOT} ${MIDGE_TEST_ROOT}/simulations/*/*.c)
    list(APPEND files ${simulations})
    list(TRANSFORM files REPLACE "/[^/]*$" "")
    list(REMOVE_DUPLICATES files)
    set(${result} ${files} PARENT_SCOPE)
endfunction()
