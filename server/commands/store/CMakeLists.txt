# midge-store: a program beside the server, which runs it for `midge store`.
file(GLOB sources CONFIGURE_DEPENDS *.c)
list(FILTER sources EXCLUDE REGEX "/main_")
list(APPEND sources ${CMAKE_SOURCE_DIR}/server/commands/decode/pack.c ${CMAKE_SOURCE_DIR}/server/commands/decode/progress.c)
midge_warnings_for(${sources})
add_library(midge-storing STATIC ${sources})
target_include_directories(midge-storing PUBLIC ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/runtime)
target_link_libraries(midge-storing PUBLIC midge-jetstream midge-store PkgConfig::MSGPACK)
midge_warnings_for(main_store.c)
add_executable(midge-store-tool main_store.c)
target_link_libraries(midge-store-tool PRIVATE midge-storing)
# The library of runtime/store has the name already.
set_target_properties(midge-store-tool PROPERTIES OUTPUT_NAME midge-store RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
