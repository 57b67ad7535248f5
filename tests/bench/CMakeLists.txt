# Benchmarks: run by hand. Build them with: cmake --build --preset release --target tests/bench/all

# The SDK's side of compare.sh, which compiles the other systems' load programs itself.
add_executable(tenon_load compare/load/tenon_load.cpp)
tenon_compile_options(tenon_load)
target_link_libraries(tenon_load PRIVATE tenon::client)

# The file store alone: appends, longest append over file changes, recovery, many queues, key queries.
add_executable(store_bench store_bench.cpp store_bench_roll.cpp store_bench_scale.cpp)
tenon_compile_options(store_bench)
target_link_libraries(store_bench PRIVATE tenon_store_harness tenon::plugin_static_store_file)

# Twice the sends that a broker can take, open loop: latencies, refusals, memory. See overload.sh.
add_executable(overload_bench overload_bench.cpp)
tenon_compile_options(overload_bench)
target_link_libraries(overload_bench PRIVATE tenon::proto)

# Our client as a load generator, the counterpart of java/Bench.java; run by sdk_compare.py.
add_executable(sdk_load sdk_load.cpp)
tenon_compile_options(sdk_load)
target_link_libraries(sdk_load PRIVATE tenon::client)

# The client of instructions.py.
add_executable(instructions_load instructions_load.cpp)
tenon_compile_options(instructions_load)
target_link_libraries(instructions_load PRIVATE tenon::client)

# The generator of production/.
add_executable(production_load production/load/production_load.cpp)
tenon_compile_options(production_load)
