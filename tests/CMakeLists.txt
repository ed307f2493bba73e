# The C tests in unit/, cases/ and simulations/ are found by pattern (cmake/test_programs.cmake). The other directories
# list their own. cmake/test_plan.cmake says which command runs which test.
pkg_check_modules(CUNIT REQUIRED IMPORTED_TARGET GLOBAL cunit)
add_custom_target(quick-tests)
add_custom_target(short-tests)
add_custom_target(gate-tests)
midge_test_libraries(PkgConfig::CUNIT)

# A change to the server links all test programs again.
if(MIDGE_MOLD AND NOT MIDGE_SANITIZE AND NOT CMAKE_CROSSCOMPILING)
    target_link_options(midge-unit-main INTERFACE -fuse-ld=mold)
    target_link_options(midge-sim INTERFACE -fuse-ld=mold)
endif()

# midge_test(NAME SOURCE...): a test program that is not found by pattern.
function(midge_test name)
    midge_test_executable(${name} ${CMAKE_BINARY_DIR}/tests ${ARGN})
    target_link_libraries(${name} PRIVATE midge-sim)
    midge_add_test(${name} ${name})
endfunction()

midge_test_directories(directories)
foreach(directory ${directories})
    midge_directory_library(${directory})
    midge_directory_programs(${directory} ${CMAKE_BINARY_DIR}/tests)
    foreach(test ${tests})
        set_target_properties(${test} PROPERTIES MIDGE_DIRECTORY ${directory})
        if(MIDGE_SANITIZE AND test MATCHES "^test_(growth|history_grammar)$")
            continue() # valgrind cannot run beside a sanitizer, and the grammar's test checks no result of the server.
        endif()
        midge_add_test(${test} ${test})
    endforeach()
endforeach()
if(NOT MIDGE_SANITIZE)
    midge_add_test(growth_reads test_growth reads)
endif()
include(simulations/simulations.cmake)

foreach(directory scenarios clients tier differential raft_process programs bench)
    add_subdirectory(${directory})
endforeach()
if(MIDGE_EMBED)
    add_subdirectory(embed)
endif()

file(GLOB_RECURSE sources CONFIGURE_DEPENDS test_*.c)
get_property(known GLOBAL PROPERTY MIDGE_TEST_SOURCES)
list(TRANSFORM known REPLACE ".*/" "")
foreach(source ${sources})
    get_filename_component(name ${source} NAME)
    if(NOT name IN_LIST known AND (MIDGE_EMBED OR NOT source MATCHES "/tests/embed/"))
        message(FATAL_ERROR "No program has the tests of ${source}. tests/README.md says where a test belongs.")
    endif()
endforeach()
