# bench_*.c: a program each.
file(GLOB sources CONFIGURE_DEPENDS bench_*.c)
include(CheckSymbolExists)
check_symbol_exists(mallinfo2 malloc.h MIDGE_HAS_MALLINFO2)
if(NOT MIDGE_HAS_MALLINFO2) # It asks glibc's allocator for the size of the heap.
    list(FILTER sources EXCLUDE REGEX "/bench_consumer\\.c$")
endif()
midge_warnings_for(${sources})
foreach(src ${sources})
    get_filename_component(name ${src} NAME_WE)
    add_executable(${name} ${src})
    target_link_libraries(${name} PRIVATE midge-server)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endforeach()

# It starts three of them.
target_link_libraries(bench_raft PRIVATE midge-raft-driver)
add_dependencies(bench_raft raft-node)

# The codec bench counts what is allocated, so it sees malloc through a wrapper. Its check is a test.
file(GLOB codec_cases CONFIGURE_DEPENDS codec_*_cases.c)
midge_warnings_for(${codec_cases})
target_sources(bench_codec PRIVATE ${codec_cases})
target_link_options(bench_codec PRIVATE -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc)
midge_add_test(codec_allocations bench_codec --check)

# A sanitizer keeps freed memory.
if(NOT MIDGE_SANITIZE AND CMAKE_SYSTEM_NAME STREQUAL "Linux")
    midge_add_test(memory_returns ${CMAKE_CURRENT_SOURCE_DIR}/growth.py --server $<TARGET_FILE:midge> --check-memory)
endif()

# The load generators: nats_load*.c are one program, js_load*.c, mqtt_load.c, fabric_load.c, identity_load.c and cluster_load.c others with
# its connections and measurements.
file(GLOB load_sources CONFIGURE_DEPENDS nats_load*.c)
file(GLOB js_load_sources CONFIGURE_DEPENDS js_load*.c)
midge_warnings_for(${load_sources} ${js_load_sources} mqtt_load.c fabric_load.c identity_load.c cluster_load.c load_line.c
    paced.c limit_load.c bare_server.c)
add_executable(nats-load ${load_sources} paced.c ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
add_executable(js-load ${js_load_sources} paced.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
add_executable(mqtt-load mqtt_load.c load_line.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
add_executable(fabric-load fabric_load.c load_line.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
add_executable(identity-load identity_load.c load_line.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
target_link_libraries(identity-load PRIVATE midge-identity)
add_executable(cluster-load cluster_load.c js_load_wire.c load_line.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
add_executable(limit-load limit_load.c bare_server.c paced.c load_line.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
foreach(load limit-load nats-load js-load mqtt-load fabric-load identity-load cluster-load)
    target_include_directories(${load} PRIVATE ${CMAKE_SOURCE_DIR}/runtime/include)
    target_link_libraries(${load} PRIVATE PkgConfig::OPENSSL)
    set_target_properties(${load} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endforeach()

midge_warnings_for(post_load.c)
add_executable(post-load post_load.c)
set_target_properties(post-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)

# Ordering by key under load.
midge_warnings_for(keys_load.c)
add_executable(keys-load keys_load.c js_load_wire.c nats_load_net.c nats_load_measure.c
    ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
target_include_directories(keys-load PRIVATE ${CMAKE_SOURCE_DIR}/runtime/include)
target_link_libraries(keys-load PRIVATE PkgConfig::OPENSSL)
set_target_properties(keys-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)

# The loads that go through libnats.
pkg_check_modules(BENCH_LIBNATS IMPORTED_TARGET libnats)
if(BENCH_LIBNATS_FOUND)
    midge_warnings_for(libnats_load.c)
    add_executable(libnats-load libnats_load.c load_line.c nats_load_measure.c
        ${CMAKE_SOURCE_DIR}/tests/scenarios/process.c)
    target_include_directories(libnats-load PRIVATE ${CMAKE_SOURCE_DIR}/runtime/include)
    target_link_libraries(libnats-load PRIVATE PkgConfig::BENCH_LIBNATS PkgConfig::OPENSSL pthread)
    set_target_properties(libnats-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endif()
