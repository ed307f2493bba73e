# midge-creds: a program beside the server, which runs it for `midge creds`.
file(GLOB sources CONFIGURE_DEPENDS *.c)
midge_warnings_for(${sources})
add_executable(midge-creds ${sources})
target_include_directories(midge-creds PRIVATE ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/runtime)
target_link_libraries(midge-creds PRIVATE midge-commands)
set_target_properties(midge-creds PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
