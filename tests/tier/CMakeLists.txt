# Tiered storage: its simulation, scripted cases on simulated servers, and real servers with real clients.
file(GLOB sources CONFIGURE_DEPENDS *.c)
midge_warnings_for(${sources})
add_library(midge-tier-sim STATIC tier_sim.c tier_model.c tier_world.c)
target_link_libraries(midge-tier-sim PUBLIC midge-sim)

midge_test(test_s3 test_s3.c)
midge_test(test_tier_cases test_tier_cases.c)
midge_test(test_tier_sim test_tier_sim.c)
target_link_libraries(test_tier_sim PRIVATE midge-tier-sim)
foreach(function segment_finish segment_part_is_intact tier_want_index tier_save_record tier_local_gaps service_remove
                 stream_tier_encode tier_frame_write)
    target_link_options(test_tier_sim PRIVATE -Wl,--wrap=${function})
endforeach()

midge_client_test(tier_mock node tests/tier/mock.mjs)

# The other tests of real servers publish with libnats.
if(NOT LIBNATS_FOUND)
    foreach(test operations directory minio garage cluster_minio cluster_garage)
        midge_skipped_test(client_tier_${test} libnats)
    endforeach()
    return()
endif()
add_executable(tier-libnats libnats_load.c)
target_link_libraries(tier-libnats PRIVATE PkgConfig::LIBNATS)
set_target_properties(tier-libnats PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
add_dependencies(gate-tests tier-libnats)
midge_client_test(tier_operations node tests/tier/operations.mjs)
foreach(kind directory minio garage)
    midge_client_test(tier_${kind} node tests/tier/clients.mjs ${kind})
endforeach()
if(MIDGE_SANITIZE) # The size is the release build's to show.
    midge_client_test(tier_cluster_minio node tests/tier/cluster.mjs minio 384 32)
else()
    midge_client_test(tier_cluster_minio node tests/tier/cluster.mjs minio 5120 256)
endif()
midge_client_test(tier_cluster_garage node tests/tier/cluster.mjs garage 384 32)
set_tests_properties(client_tier_cluster_minio client_tier_cluster_garage PROPERTIES TIMEOUT 1800 RUN_SERIAL ON)
