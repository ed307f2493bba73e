# The simulation programs that only `./build.sh soak` needs, and the test of the seeds that have ever failed.
foreach(name js share)
    midge_warnings_for(tests/sim/main_${name}_sim.c)
    add_executable(${name}-sim tests/sim/main_${name}_sim.c)
    target_link_libraries(${name}-sim PRIVATE midge-sim)
endforeach()
if(NOT MIDGE_SANITIZE STREQUAL "thread")
    midge_add_test(failed_seeds tests/sim/seed.sh ${CMAKE_BINARY_DIR})
endif()
