# What the simulations need beyond their patterns, and the tools that run any seed.

set_property(SOURCE simulations/allocation/sweep.c APPEND PROPERTY COMPILE_DEFINITIONS CPU_SECONDS_MAX=$<IF:$<BOOL:${MIDGE_SANITIZE}>,25,5>)

# Each main_NAME.c is a tool at the top of the build directory: simulate, raft-sim and history-sim.
file(GLOB_RECURSE mains CONFIGURE_DEPENDS simulations/main_*.c)
foreach(source ${mains})
    string(REGEX REPLACE ".*/main_([^/]*)\\.c$" "\\1" tool ${source})
    string(REPLACE _ - tool ${tool})
    add_executable(${tool} ${source})
    target_compile_options(${tool} PRIVATE ${MIDGE_WARNINGS})
    midge_link_sources(${tool} PRIVATE ${source})
    set_target_properties(${tool} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
endforeach()

# The Raft engine with the planted bugs of raft/bug.h, and raft-sim-bugs, which runs a seed with one of them.
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/runtime/raft/*.c)
add_library(raft-with-bugs OBJECT ${sources})
target_compile_definitions(raft-with-bugs PUBLIC RAFT_WITH_BUGS)
target_link_libraries(raft-with-bugs PUBLIC midge-simulations_raft)
target_link_libraries(simulations_raft-raft_sim_bugs PRIVATE raft-with-bugs)
add_executable(raft-sim-bugs simulations/raft/main_raft_sim.c)
target_link_libraries(raft-sim-bugs PRIVATE raft-with-bugs)
set_target_properties(raft-sim-bugs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# The whole sweep of failed allocations, of which test_allocation_sweep plays a sample.
foreach(part one_server one_replica_in_a_cluster three_replicas)
    if(NOT MIDGE_SANITIZE OR (MIDGE_SANITIZE STREQUAL "address" AND part STREQUAL "one_server"))
        midge_add_test(allocations_${part} test_allocation_sweep ${part})
        set_property(TEST allocations_${part} APPEND PROPERTY ENVIRONMENT_MODIFICATION SWEEP_STEP=set:1)
        set_tests_properties(allocations_${part} PROPERTIES TIMEOUT 3600)
    endif()
endforeach()

# The seeds that have ever failed.
if(NOT MIDGE_SANITIZE STREQUAL "thread")
    midge_add_test(failed_seeds tests/simulations/seed.sh ${CMAKE_BINARY_DIR})
    midge_test_needs(failed_seeds simulate raft-sim history-sim test_store_crash)
endif()
