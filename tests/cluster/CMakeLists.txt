# Brokers as real processes.
if(TENON_FUZZ)
  return()
endif()

# tenon_cluster_test(<module below tests.cluster> [JOBS <cases at a time>] [NEEDS <plug-ins>] [ARGUMENTS <cases>] [KILL_LOOP])
#
# The test cluster_<module>, with "_" for ".", if the plug-ins are built. KILL_LOOP adds the target cluster_<module>_long, which runs
# the program's kill loop for as many minutes as the environment variable MINUTES says (30 without it).
function(tenon_cluster_test module)
  cmake_parse_arguments(arg "KILL_LOOP" "JOBS" "NEEDS;ARGUMENTS" ${ARGN})
  foreach(plugin IN LISTS arg_NEEDS)
    if(NOT TARGET tenon_plugin_${plugin})
      return()
    endif()
  endforeach()
  string(REPLACE "." "_" name cluster.${module})
  set(command ${TENON_PYTHON_MODULE} tests.cluster.${module} --bin ${PROJECT_BINARY_DIR}/bin)
  if(arg_JOBS)
    list(APPEND command --jobs ${arg_JOBS})
  endif()
  add_test(NAME ${name} COMMAND ${command} ${arg_ARGUMENTS})
  set_tests_properties(${name} PROPERTIES LABELS cluster TIMEOUT ${TENON_CASES_TIMEOUT})
  if(arg_KILL_LOOP)
    add_custom_target(${name}_long
      COMMAND sh -c "exec \"$@\" --minutes \"\${MINUTES:-30}\" kill-loop" sh ${command}
      USES_TERMINAL VERBATIM)
  endif()
endfunction()

set(raft replication_raft)
set(http service_http)
set(all ${raft} ${http} service_grpc)

add_executable(bucket_probe archive/bucket_probe.cpp)
tenon_test_options(bucket_probe)
target_link_libraries(bucket_probe PRIVATE tenon::archive_bucket)
if(TARGET tenon_plugin_${raft})
  add_executable(raft_traffic raft/raft_traffic.cpp)
  tenon_test_options(raft_traffic)
  target_link_libraries(raft_traffic PRIVATE tenon::client)
else()
  set(modes_without_raft sync) # matches async too
  set(groups_without_raft pair/)
endif()

# What CI runs under AddressSanitizer: some of the cases below, and of the tool's. tests/run.sh begins with the same cases.
if(TENON_SANITIZE MATCHES "address")
  tenon_cluster_test(main_jobs JOBS 3)
  set_tests_properties(cluster_main_jobs PROPERTIES LABELS main_jobs)
endif()

tenon_cluster_test(access.acl JOBS 3)
tenon_cluster_test(access.acl_marked JOBS 2 NEEDS ${all})
tenon_cluster_test(access.acl_services JOBS 2 NEEDS ${all})
tenon_cluster_test(access.open_doors JOBS 3 NEEDS ${all})
tenon_cluster_test(access.quota JOBS 3 NEEDS ${all})
tenon_cluster_test(access.secured_groups JOBS 3 ARGUMENTS ${groups_without_raft})
tenon_cluster_test(access.strangers JOBS 3 NEEDS ${all})
tenon_cluster_test(access.tls JOBS 2)

tenon_cluster_test(archive.groups NEEDS ${raft} KILL_LOOP)
tenon_cluster_test(archive.keyed JOBS 2 NEEDS ${all})
tenon_cluster_test(archive.lone JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.readers JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.restore JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.retention_tool JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.short_log JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.way_out JOBS 3 NEEDS ${all})
tenon_cluster_test(archive.work JOBS 3 NEEDS ${all})
if(TENON_S3)
  tenon_cluster_test(archive.s3 JOBS 3)
endif()

tenon_cluster_test(broker.attributes JOBS 3 NEEDS ${all})
tenon_cluster_test(broker.configuration JOBS 2)
tenon_cluster_test(broker.features JOBS 2)
tenon_cluster_test(broker.one_broker JOBS 2)
if(CMAKE_GENERATOR STREQUAL "Ninja")
  tenon_cluster_test(broker.plugin_files NEEDS ${http} service_grpc)
endif()
tenon_cluster_test(broker.reports JOBS 2 NEEDS ${http})

tenon_cluster_test(classic KILL_LOOP)

tenon_cluster_test(groups.changing JOBS 2 NEEDS ${raft})
tenon_cluster_test(groups.clocks JOBS 4 NEEDS ${raft})
tenon_cluster_test(groups.confirmed JOBS 3 NEEDS ${raft})
tenon_cluster_test(groups.cuts JOBS 3 NEEDS ${raft})
tenon_cluster_test(groups.deletions JOBS 3 NEEDS ${raft})
tenon_cluster_test(groups.dev_groups ARGUMENTS ${modes_without_raft})
tenon_cluster_test(groups.divergence JOBS 3 NEEDS ${raft} ${http})
tenon_cluster_test(groups.forwarding JOBS 4 NEEDS ${raft})
tenon_cluster_test(groups.health JOBS 4 NEEDS ${raft} ${http})
tenon_cluster_test(groups.hindrances JOBS 4)
tenon_cluster_test(groups.positions JOBS 3 NEEDS ${raft})
tenon_cluster_test(groups.resending JOBS 3)
tenon_cluster_test(groups.returning JOBS 3 NEEDS ${all})

tenon_cluster_test(grpc JOBS 3 NEEDS ${all})

foreach(program access api console process_metrics service settings)
  tenon_cluster_test(http.${program} JOBS 2 NEEDS ${http})
endforeach()
tenon_cluster_test(http.insight JOBS 2 NEEDS ${all})

tenon_cluster_test(messaging.assignment JOBS 3 NEEDS ${raft})
tenon_cluster_test(messaging.compressed_batches JOBS 3 NEEDS ${all})
tenon_cluster_test(messaging.dedup NEEDS ${raft} KILL_LOOP)
tenon_cluster_test(messaging.examples JOBS 3 NEEDS ${raft})
tenon_cluster_test(messaging.inner_batches JOBS 3 NEEDS ${raft} service_grpc)
tenon_cluster_test(messaging.lite JOBS 3 NEEDS ${all})
tenon_cluster_test(messaging.pop JOBS 3 NEEDS ${raft})
tenon_cluster_test(messaging.waiting JOBS 3 NEEDS ${raft})

tenon_cluster_test(mirror JOBS 3 NEEDS ${raft} ${http})

if(TENON_SANITIZE)
  set(few_seeds --seeds 1-3 --without last-release)
endif()
tenon_cluster_test(model JOBS 3 NEEDS ${raft} ARGUMENTS ${few_seeds})
if(TEST cluster_model) # with TENON_FULL=1 it may build the last release
  set_tests_properties(cluster_model PROPERTIES TIMEOUT 5400 RESOURCE_LOCK release_build)
endif()

tenon_cluster_test(raft NEEDS ${raft} KILL_LOOP)
if(TEST cluster_raft)
  set_tests_properties(cluster_raft PROPERTIES COST 1000) # the longest starts first
endif()

foreach(program damage every_file failed_writes other_plugin power_cuts recovery room store_chain)
  tenon_cluster_test(storage.${program} JOBS 3 NEEDS ${raft})
endforeach()
tenon_cluster_test(storage.slow_reads JOBS 2 NEEDS ${http})
