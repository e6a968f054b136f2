# Each NAME_bench.cpp is a program, and all but growth_bench, hold_bench and shard_bench use Google Benchmark. These are measurements, not tests.
#
#   cmake --preset bench && cmake --build --preset bench
#   build/bench/bin/NAME_bench
find_package(benchmark REQUIRED)

add_custom_target(benchmarks)
file(GLOB MEMBERD_BENCH_SOURCES CONFIGURE_DEPENDS *_bench.cpp)
foreach(source ${MEMBERD_BENCH_SOURCES})
  get_filename_component(program ${source} NAME_WE)
  add_executable(${program} ${source})
  target_link_libraries(${program} PRIVATE ${MEMBERD_TESTED} benchmark::benchmark_main)
  add_dependencies(benchmarks ${program})
endforeach()
target_sources(growth_bench PRIVATE growth.cpp)
target_link_libraries(growth_bench PRIVATE memberd_test_paths nlohmann_json::nlohmann_json)
