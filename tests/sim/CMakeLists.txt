# The simulated world: a library that unit tests and simulations link.
file(GLOB sources CONFIGURE_DEPENDS *.c guard/*.c)
list(FILTER sources EXCLUDE REGEX "/(test|main)_[^/]*$")
midge_warnings_for(${sources})
add_library(midge-sim STATIC ${sources})
target_include_directories(midge-sim PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(midge-sim PUBLIC midge-server)
target_link_libraries(midge-unit INTERFACE midge-sim)

# Programs that use sim_alloc.h link this target.
add_library(midge-sim-alloc INTERFACE)
target_link_libraries(midge-sim-alloc INTERFACE midge-sim ${CMAKE_DL_LIBS})
foreach(function malloc calloc aligned_alloc realloc reallocarray strdup strndup asprintf vasprintf free)
    target_link_options(midge-sim-alloc INTERFACE -Wl,--wrap=${function})
endforeach()
midge_warnings_for(test_failed_allocations.c)
midge_test(test_failed_allocations test_failed_allocations.c)
target_link_libraries(test_failed_allocations PRIVATE midge-sim-alloc)
file(GLOB sweep_sources CONFIGURE_DEPENDS test_allocation_sweep.c sweep/*.c)
midge_warnings_for(${sweep_sources})
midge_test(test_allocation_sweep ${sweep_sources})
target_link_libraries(test_allocation_sweep PRIVATE midge-sim-alloc)
target_compile_definitions(test_allocation_sweep PRIVATE SWEEP_THINNING=$<IF:$<BOOL:${MIDGE_SANITIZE}>,5,1>)
foreach(part one_server one_replica_in_a_cluster three_replicas)
    if(NOT MIDGE_SANITIZE OR (MIDGE_SANITIZE STREQUAL "address" AND part STREQUAL "one_server"))
        midge_add_test(allocations_${part} test_allocation_sweep ${part})
        set_property(TEST allocations_${part} APPEND PROPERTY ENVIRONMENT_MODIFICATION SWEEP_STEP=set:1)
        set_tests_properties(allocations_${part} PROPERTIES TIMEOUT 3600)
    endif()
endforeach()
midge_warnings_for(test_link_allocations.c)
midge_test(test_link_allocations test_link_allocations.c)
target_link_libraries(test_link_allocations PRIVATE midge-sim-alloc)
target_compile_definitions(test_link_allocations PRIVATE ALLOCATION_STEP=$<IF:$<BOOL:${MIDGE_SANITIZE}>,13,1>)
midge_warnings_for(test_failed_reads.c)
midge_test(test_failed_reads test_failed_reads.c)

# The program that runs the seeds of a simulation. Raft and the histories have their own, which also shrink.
midge_warnings_for(main_simulate.c)
add_executable(simulate main_simulate.c)
target_link_libraries(simulate PRIVATE midge-tier-sim)
target_link_options(simulate PRIVATE -Wl,--wrap=file_store_block_size)
set_target_properties(simulate PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# raft-sim: the raft cluster that everything goes wrong with; raft-sim-bugs: the same with deliberate mistakes
# in the engine, to see that they would be found.
set(raft_sim_sources raft_world.c raft_net.c raft_nemesis.c raft_strange.c raft_load.c raft_check.c raft_plan.c)
file(GLOB raft_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/runtime/raft/*.c)
midge_warnings_for(main_raft_sim.c test_raft_sim.c test_raft_sim_bugs.c)
add_library(raft-with-bugs OBJECT ${raft_sim_sources} ${raft_sources})
target_compile_definitions(raft-with-bugs PUBLIC RAFT_WITH_BUGS)
target_link_libraries(raft-with-bugs PUBLIC midge-sim)
add_executable(raft-sim main_raft_sim.c)
target_link_libraries(raft-sim PRIVATE midge-sim)
add_executable(raft-sim-bugs main_raft_sim.c)
target_link_libraries(raft-sim-bugs PRIVATE raft-with-bugs)
set_target_properties(raft-sim raft-sim-bugs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

midge_test(test_raft_sim test_raft_sim.c)
if(MIDGE_SANITIZE)
    set(share 6) # seeds of each kind: they cost ten times as much here
else()
    set(share 25)
endif()
target_compile_definitions(test_raft_sim PRIVATE RAFT_SIM_SHARE=${share})

midge_test(test_raft_sim_bugs test_raft_sim_bugs.c)
target_compile_definitions(test_raft_sim_bugs PRIVATE RAFT_SIM_SHARE=${share})
target_link_libraries(test_raft_sim_bugs PRIVATE raft-with-bugs)

# Accounts that share.
midge_warnings_for(test_share_sim.c test_share_sim_bugs.c)
midge_test(test_share_sim test_share_sim.c)
midge_test(test_share_sim_bugs test_share_sim_bugs.c)
foreach(function delivery_mapped import_answer delivery_publish_inside shadows_follow sublist_match)
    target_link_options(test_share_sim_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# Permissions and rate limits.
midge_warnings_for(test_guard_sim.c test_guards.c test_revocations.c)
midge_test(test_revocations test_revocations.c)
midge_test(test_guards test_guards.c)
target_link_libraries(test_guards PRIVATE midge-sim-alloc)
midge_test(test_guard_sim test_guard_sim.c)
foreach(function permissions_needs_filter leaf_rules_may_grant_get leaf_rules_to_peer leaf_may_send
    leaf_rules_may_advertise principal_take_free_ack placeholder_read js_metadata_get)
    target_link_options(test_guard_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# MQTT sessions.
midge_warnings_for(test_mqtt_sim.c test_mqtt_sim_bugs.c)
foreach(name test_mqtt_cases test_mqtt_backlogs test_mqtt_edges)
    midge_warnings_for(${name}.c)
    midge_test(${name} ${name}.c)
    target_link_libraries(${name} PRIVATE midge-sim-alloc)
endforeach()
midge_test(test_mqtt_sim test_mqtt_sim.c)
midge_test(test_mqtt_sim_bugs test_mqtt_sim_bugs.c)
target_link_options(test_mqtt_sim_bugs PRIVATE -Wl,--wrap=mqtt_queue_restore -Wl,--wrap=mqtt_queue_pubrec
                    -Wl,--wrap=queue_ack_write -Wl,--wrap=queue_filter_write -Wl,--wrap=stream_remove_own
                    -Wl,--wrap=mqtt_parse_response -Wl,--wrap=mqtt_socket_is_full -Wl,--wrap=mqtt_is_paced
                    -Wl,--wrap=mqtt_retained_is_current -Wl,--wrap=mqtt_pace_acked -Wl,--wrap=queue_order_read)

# The planted bugs of store-crash, whose other tests are in tests/unit/test_store_crash.c.
midge_warnings_for(test_store_crash_bugs.c)
midge_test(test_store_crash_bugs test_store_crash_bugs.c)
foreach(function file_store_open consumer_store_open files_write fs_tombstone hash64)
    target_link_options(test_store_crash_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# Faults of one server that the generated programs must find.
midge_warnings_for(test_history_bugs.c)
midge_test(test_history_bugs test_history_bugs.c)
target_link_libraries(test_history_bugs PRIVATE midge-history midge-sim-alloc)
foreach(function file_store_open msg_ids_undo msg_ids_add)
    target_link_options(test_history_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# Histories of streams and consumers against the reference model.
file(GLOB_RECURSE history_sources CONFIGURE_DEPENDS history/*.c)
midge_warnings_for(${history_sources} main_history_sim.c test_history_sim.c test_history_programs.c)
add_library(midge-history STATIC ${history_sources})
target_link_libraries(midge-history PUBLIC midge-sim)
# GNU ld has passed this archive when the server refers to the wrapper, so the symbol is requested in advance.
target_link_options(midge-history INTERFACE -Wl,--wrap=js_replicas_reset,--undefined=__wrap_js_replicas_reset)
add_executable(history-sim main_history_sim.c)
target_link_libraries(history-sim PRIVATE midge-history midge-sim-alloc)
set_target_properties(history-sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
midge_test(test_history_sim test_history_sim.c)
target_link_libraries(test_history_sim PRIVATE midge-history)
target_compile_definitions(test_history_sim PRIVATE HISTORY_SEEDS=$<IF:$<BOOL:${MIDGE_SANITIZE}>,32,160>)
foreach(function consumer_purged_listed consumer_removed consumer_state_decode)
    target_link_options(test_history_sim PRIVATE -Wl,--wrap=${function})
endforeach()
midge_test(test_history_programs test_history_programs.c)
target_link_libraries(test_history_programs PRIVATE midge-history midge-sim-alloc)
target_compile_definitions(test_history_programs PRIVATE PROGRAM_SEEDS=$<IF:$<BOOL:${MIDGE_SANITIZE}>,6,40>
    ALLOCATION_STEP=$<IF:$<BOOL:${MIDGE_SANITIZE}>,12,1> SCHEDULES=$<IF:$<BOOL:${MIDGE_SANITIZE}>,1,3>)
if(NOT MIDGE_SANITIZE) # it checks the generator, and no result of the server
    midge_warnings_for(test_history_grammar.c)
    midge_test(test_history_grammar test_history_grammar.c)
    target_link_libraries(test_history_grammar PRIVATE midge-history midge-sim-alloc)
    target_link_options(test_history_grammar PRIVATE -Wl,--wrap=js_document_read)
endif()
midge_warnings_for(test_history_program_bugs.c)
midge_test(test_history_program_bugs test_history_program_bugs.c)
target_link_libraries(test_history_program_bugs PRIVATE midge-history midge-sim-alloc)
foreach(function consumer_state_decode stream_limits backup_reader_feed raft_new raft_has_diverged)
    target_link_options(test_history_program_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

midge_warnings_for(test_consumer_resumes.c test_move_between_clusters.c)
midge_test(test_consumer_resumes test_consumer_resumes.c)
midge_test(test_move_between_clusters test_move_between_clusters.c)

# Copies of the messages of an atomic batch.
midge_warnings_for(test_batch_headers.c)
midge_test(test_batch_headers test_batch_headers.c)

# A consumer after a power cut.
midge_warnings_for(test_consumer_power_cut.c)
midge_test(test_consumer_power_cut test_consumer_power_cut.c)

# The work of one turn of a loop.
midge_warnings_for(test_turn_work.c test_large_streams.c)
midge_test(test_large_streams test_large_streams.c)
midge_test(test_turn_work test_turn_work.c)
foreach(function epoch_collect fs_purge fs_pending consumer_store_open net_conn_flush envelope_seal
                 block_compact tombstones_collect consumer_run delivery_publish_matched)
    target_link_options(test_turn_work PRIVATE -Wl,--wrap=${function})
endforeach()

# Bursts of messages with one subject.
midge_warnings_for(test_runs.c)
midge_test(test_runs test_runs.c)
target_link_options(test_runs PRIVATE -Wl,--wrap=delivery_run_publish)

# A source that repeats message IDs.
midge_warnings_for(test_repeated_ids.c)
midge_test(test_repeated_ids test_repeated_ids.c)

# A match during the removal of a pattern.
midge_warnings_for(test_sublist_race.c)
midge_test(test_sublist_race test_sublist_race.c)
target_link_options(test_sublist_race PRIVATE -Wl,--wrap=tree_prune -Wl,--wrap=tree_walk)

# /healthz while a stream cannot write.
midge_warnings_for(test_write_health.c)
midge_test(test_write_health test_write_health.c)
midge_warnings_for(test_uncommitted.c)
midge_test(test_uncommitted test_uncommitted.c)

# /healthz under load, on a removed server and without an account; consumers through restarts and deletions.
midge_warnings_for(test_health.c test_stream_copies.c test_consumer_lifecycle.c)
midge_test(test_health test_health.c)
midge_test(test_consumer_lifecycle test_consumer_lifecycle.c)
midge_test(test_stream_copies test_stream_copies.c)

# Restores of older backups, and of backups without consumers.
midge_warnings_for(test_restored_origins.c)
midge_test(test_restored_origins test_restored_origins.c)

# State of sources and consumers that outlasts a restart.
midge_warnings_for(test_lasting_state.c)
midge_test(test_lasting_state test_lasting_state.c)

# Losses that the log reports.
midge_warnings_for(test_loss_warnings.c)
midge_test(test_loss_warnings test_loss_warnings.c)

# The work of consumers at two sizes.
midge_warnings_for(test_consumer_growth.c)
midge_test(test_consumer_growth test_consumer_growth.c)
foreach(function seqmap_get seqmap_after seqmap_copy store_filter_matches)
    target_link_options(test_consumer_growth PRIVATE -Wl,--wrap=${function})
endforeach()

# The instructions of the whole server at two sizes, counted by valgrind, which cannot run beside a sanitizer.
midge_warnings_for(test_growth.c)
if(NOT MIDGE_SANITIZE)
    midge_test(test_growth test_growth.c)
    midge_add_test(growth_reads test_growth reads)
endif()

# A stream with three replicas.
midge_warnings_for(test_group_sim.c test_group_sim_bugs.c)
midge_test(test_group_sim test_group_sim.c)
midge_test(test_group_sim_bugs test_group_sim_bugs.c)
foreach(function file_store_open stream_trim entry_read_state consumer_group_new stream_check_interest)
    target_link_options(test_group_sim_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# Servers that belong together.
midge_warnings_for(test_fabric_sim.c test_fabric_sim_bugs.c test_fabric_times.c)
midge_test(test_fabric_times test_fabric_times.c)
midge_warnings_for(test_leaf_isolation.c)
midge_test(test_leaf_isolation test_leaf_isolation.c)
midge_warnings_for(test_leaf_limits.c)
midge_test(test_leaf_limits test_leaf_limits.c)
midge_warnings_for(test_prefixes.c)
midge_test(test_prefixes test_prefixes.c)
midge_warnings_for(test_shared_pulls.c)
midge_test(test_shared_pulls test_shared_pulls.c)
midge_warnings_for(test_overload.c)
midge_test(test_overload test_overload.c)
midge_warnings_for(test_budgets.c)
midge_test(test_budgets test_budgets.c)
target_link_options(test_budgets PRIVATE -Wl,--wrap=sim_env_new)
midge_warnings_for(test_rate_limits.c)
midge_test(test_rate_limits test_rate_limits.c)
midge_warnings_for(test_dial_names.c)
midge_test(test_dial_names test_dial_names.c)
midge_warnings_for(test_write_deadline.c)
midge_test(test_write_deadline test_write_deadline.c)
midge_test(test_fabric_sim test_fabric_sim.c)
midge_test(test_fabric_sim_bugs test_fabric_sim_bugs.c)
foreach(function route_on_interest gateway_remote_changed peers_may)
    target_link_options(test_fabric_sim_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# A cluster with JetStream.
midge_warnings_for(test_cluster_sim.c test_cluster_sim_bugs.c test_cluster_times.c
    test_cluster_outage.c test_cluster_consumers.c test_large_start.c)
midge_test(test_cluster_times test_cluster_times.c)
midge_warnings_for(test_lame_duck.c)
midge_test(test_lame_duck test_lame_duck.c)
midge_test(test_cluster_outage test_cluster_outage.c)
midge_warnings_for(test_cluster_clocks.c test_confirmed_changes.c test_leaf_queues.c)
midge_warnings_for(test_cluster_members.c test_cluster_reads.c test_early_pulls.c)
midge_warnings_for(test_cluster_waits.c)
midge_test(test_early_pulls test_early_pulls.c)
midge_test(test_cluster_reads test_cluster_reads.c)
midge_test(test_leaf_queues test_leaf_queues.c)
midge_test(test_cluster_clocks test_cluster_clocks.c)
midge_warnings_for(test_narrow_links.c)
midge_test(test_narrow_links test_narrow_links.c)
midge_test(test_confirmed_changes test_confirmed_changes.c)
midge_test(test_cluster_members test_cluster_members.c)
midge_test(test_cluster_waits test_cluster_waits.c)
midge_warnings_for(test_cluster_founding.c test_cluster_usage.c)
midge_test(test_cluster_founding test_cluster_founding.c)
midge_test(test_cluster_usage test_cluster_usage.c)
midge_warnings_for(test_cluster_adoption.c test_late_requests.c)
midge_test(test_cluster_adoption test_cluster_adoption.c)
midge_test(test_late_requests test_late_requests.c)
midge_warnings_for(test_early_requests.c)
midge_test(test_early_requests test_early_requests.c)
target_link_options(test_early_requests PRIVATE -Wl,--wrap=file_store_takes_long)
midge_warnings_for(test_cluster_scaling.c test_removals.c)
midge_test(test_cluster_scaling test_cluster_scaling.c)
midge_test(test_removals test_removals.c)
midge_warnings_for(test_raised_first_seq.c)
midge_test(test_raised_first_seq test_raised_first_seq.c)
target_link_options(test_raised_first_seq PRIVATE -Wl,--wrap=stream_config_check_update,--wrap=file_store_open
  -Wl,--wrap=repair_subject,--wrap=catchup_put_request)
midge_warnings_for(test_delete_power_cut.c test_full_disk.c test_guarantees.c)
midge_test(test_full_disk test_full_disk.c)
midge_test(test_guarantees test_guarantees.c)
midge_test(test_delete_power_cut test_delete_power_cut.c)
midge_test(test_large_start test_large_start.c)
target_link_options(test_large_start PRIVATE -Wl,--wrap=mailbox_again -Wl,--wrap=stored_read_config)
midge_warnings_for(test_many_groups.c)
midge_test(test_many_groups test_many_groups.c)
midge_test(test_cluster_consumers test_cluster_consumers.c)
midge_test(test_cluster_sim test_cluster_sim.c)
midge_test(test_cluster_sim_bugs test_cluster_sim_bugs.c)
foreach(function msg_ids_add consumer_state_decode stream_group_committed)
    target_link_options(test_cluster_sim_bugs PRIVATE -Wl,--wrap=${function})
endforeach()

# A cluster that must keep serving beside wrong clocks, new disks, narrow links and stalled disks.
midge_warnings_for(test_liveness_sim.c)
midge_test(test_liveness_sim test_liveness_sim.c)
target_compile_definitions(test_liveness_sim PRIVATE LIVENESS_SEEDS=${share})
foreach(function js_cluster_quorum_agrees_on_time raft_doubt_cleared ack_window_size read_index_turn
    read_index_on_sequence js_cluster_time)
    target_link_options(test_liveness_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# Ordering by key and dead letters, in histories and in a cluster.
midge_warnings_for(test_keys_sim.c)
midge_test(test_keys_sim test_keys_sim.c)
target_link_libraries(test_keys_sim PRIVATE midge-history)
target_compile_definitions(test_keys_sim PRIVATE KEYS_SHARE=$<IF:$<BOOL:${MIDGE_SANITIZE}>,1,4>)
foreach(function key_index_is_free key_index_remove consumer_state_decode dead_copy_headers dead_copy_read_reply)
    target_link_options(test_keys_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# Mirrors, sources, a work queue and redrives, on a hub with a leaf node.
midge_warnings_for(test_pipeline_sim.c)
midge_test(test_pipeline_sim test_pipeline_sim.c)
target_compile_definitions(test_pipeline_sim PRIVATE PIPELINE_SEEDS=$<IF:$<BOOL:${MIDGE_SANITIZE}>,4,16>)
foreach(function verify_begin sourcing_update admit_mirrored sourcing_caught_up consumer_policy_of
    consumer_config_filter_digest history_log_fact)
    target_link_options(test_pipeline_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# Replicas whose message files are damaged.
midge_warnings_for(test_repair_sim.c)
midge_test(test_repair_sim test_repair_sim.c)
if(MIDGE_SANITIZE)
    target_compile_definitions(test_repair_sim PRIVATE REPAIR_SEEDS=4)
else()
    target_compile_definitions(test_repair_sim PRIVATE REPAIR_SEEDS=16)
endif()
foreach(function file_store_block_size store_repair_status store_repair_wanted)
    target_link_options(test_repair_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# Replicas stay equal while everything about a stream changes.
midge_warnings_for(test_apply_sim.c)
midge_test(test_apply_sim test_apply_sim.c)
target_compile_definitions(test_apply_sim PRIVATE APPLY_SIM_SEEDS=${share})
foreach(function stream_replay rule_expected_last_id stream_history_read stream_set_policy stream_restore_position stream_facts_read)
    target_link_options(test_apply_sim PRIVATE -Wl,--wrap=${function})
endforeach()
foreach(program simulate test_apply_sim)
    foreach(function stream_group_new stream_group_join stream_group_turn stream_group_free group_restore)
        target_link_options(${program} PRIVATE -Wl,--wrap=${function})
    endforeach()
endforeach()

# A stream that is scaled and moved beside crashes.
midge_warnings_for(test_resize_sim.c)
midge_test(test_resize_sim test_resize_sim.c)
target_link_options(test_resize_sim PRIVATE -Wl,--wrap=converge_next -Wl,--wrap=consumer_state_decode)
target_compile_definitions(test_resize_sim PRIVATE RESIZE_SIM_SEEDS=${share})

# An operator changes names, accounts, cluster blocks and volumes between starts.
midge_warnings_for(test_operator_sim.c test_store_owner.c test_cluster_meeting.c test_rollback.c test_volumes.c
                   test_disk_warnings.c)
midge_test(test_cluster_meeting test_cluster_meeting.c)
midge_test(test_rollback test_rollback.c)
target_compile_definitions(test_rollback PRIVATE SNAPSHOT_SIM_SEEDS=${share})
midge_test(test_volumes test_volumes.c)
midge_test(test_disk_warnings test_disk_warnings.c)
midge_test(test_store_owner test_store_owner.c)
midge_test(test_operator_sim test_operator_sim.c)
target_compile_definitions(test_operator_sim PRIVATE OPERATOR_SIM_SEEDS=${share})
foreach(function owner_admits owner_read_cluster_id set_aside announcements_have_stream)
    target_link_options(test_operator_sim PRIVATE -Wl,--wrap=${function})
endforeach()

# Busy clients during step-downs, clean stops, scaling and moves.
midge_warnings_for(test_handover.c)
midge_test(test_handover test_handover.c)
midge_warnings_for(test_planned_sim.c)
midge_test(test_planned_sim test_planned_sim.c)
target_compile_definitions(test_planned_sim PRIVATE PLANNED_SEEDS=${share})
target_link_options(test_planned_sim PRIVATE -Wl,--wrap=handover_receive -Wl,--wrap=handover_take)
