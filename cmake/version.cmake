# Gives the server its own version and commit (server/process/version.h).
#
# The commit is looked up at every build and linked into the program alone, so that a new commit does not link all tests
# again. A source tarball has it in commit.txt, which `git archive` fills in.
if(CMAKE_SCRIPT_MODE_FILE) # cmake -DSOURCE=DIR -DOUT=FILE -P version.cmake
    cmake_minimum_required(VERSION 4.4)
    file(STRINGS ${SOURCE}/cmake/commit.txt commit REGEX "^[0-9a-f]+$")
    if(NOT commit AND EXISTS ${SOURCE}/.git)
        execute_process(COMMAND git describe --always --dirty --abbrev=8 --exclude=* WORKING_DIRECTORY ${SOURCE}
            OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
    endif()
    if(NOT commit)
        set(commit unknown)
    endif()
    file(CONFIGURE OUTPUT ${OUT} @ONLY
        CONTENT "#include \"server/process/version.h\"\nconst char *version_commit(void)\n{\n    return \"@commit@\";\n}\n")
    return()
endif()

set(commit_source ${CMAKE_BINARY_DIR}/commit.c)
add_custom_target(commit BYPRODUCTS ${commit_source} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUT=${commit_source} -P ${CMAKE_CURRENT_LIST_FILE}
    COMMENT "Looking up the commit")
target_sources(midge PRIVATE ${commit_source})
set_property(SOURCE server/process/version.c PROPERTY COMPILE_DEFINITIONS MIDGE_VERSION="${PROJECT_VERSION}")
