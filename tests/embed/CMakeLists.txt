# libmidge as a host program sees it: test_embed links the shared library and nothing else of the project.
midge_warnings_for(test_embed.c)
add_executable(test_embed test_embed.c)
target_include_directories(test_embed PRIVATE ../unit)
target_link_libraries(test_embed PRIVATE libmidge PkgConfig::CUNIT Threads::Threads)
set_target_properties(test_embed PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
midge_add_test(test_embed test_embed)
set_tests_properties(test_embed PROPERTIES TIMEOUT 600)

# A program without sanitizers cannot link a library that has them.
if(NOT MIDGE_SANITIZE)
    midge_add_test(embed_installed tests/embed/test_installed.sh ${CMAKE_BINARY_DIR})
    set_tests_properties(embed_installed PROPERTIES TIMEOUT 600)
endif()
