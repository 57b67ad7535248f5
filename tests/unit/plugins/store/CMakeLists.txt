find_package(OpenSSL REQUIRED)

add_library(tenon_store_harness STATIC ../../../support/store_harness.cpp)
tenon_compile_options(tenon_store_harness)
target_link_libraries(tenon_store_harness PUBLIC tenon::api tenon::proto tenon::store_format ${CMAKE_DL_LIBS})

tenon_test(unit_store_file COMPUTES
  SOURCES ../../../support/fault_disk.cpp queue_survey_test.cpp
          store_audit.cpp store_ahead_test.cpp store_cold_test.cpp store_contract_test.cpp store_crash_test.cpp
          store_edge_test.cpp store_ext_test.cpp
          store_fault_test.cpp store_file_test.cpp store_folder_test.cpp store_golden_test.cpp store_io_test.cpp store_light_test.cpp
          store_listing_test.cpp
          store_model_test.cpp store_power_test.cpp store_recovery_test.cpp
          store_retention_test.cpp store_scale_test.cpp store_spread_test.cpp
          store_contract_replica_test.cpp store_kernel_test.cpp store_scrub_test.cpp store_write_test.cpp
          store_append_ways_test.cpp store_batch_keys_test.cpp store_manifest_test.cpp store_contract_topics_test.cpp store_deletion_records_test.cpp
          store_at_offset_test.cpp store_read_race_test.cpp store_sync_test.cpp
  ALONE store_at_offset_test.cpp store_contract_replica_test.cpp store_deletion_records_test.cpp store_contract_topics_test.cpp store_golden_test.cpp
  OWN Life Small kFile kId kQueues numbered sized slurp
  LINK tenon_store_harness tenon::plugin_static_store_file tenon::plugin_static_store_memory tenon::store_file
       tenon_ext_boost OpenSSL::Crypto)
target_include_directories(unit_store_file PRIVATE ${PROJECT_SOURCE_DIR}/plugins/storage/file/src)
# The long run: `cmake --build --preset release --target store_crash_1000`. TENON_SEED repeats one.
add_custom_target(store_crash_1000
  COMMAND ${CMAKE_COMMAND} -E env TENON_ROUNDS=1000 $<TARGET_FILE:unit_store_file> --test-suite=store_file/crash
  USES_TERMINAL VERBATIM)
add_dependencies(store_crash_1000 unit_store_file)
tenon_test(unit_store_alloc
  SOURCES store_alloc_test.cpp
  LINK tenon_store_harness tenon::plugin_static_store_file)
tenon_start_first(unit_store_file)
