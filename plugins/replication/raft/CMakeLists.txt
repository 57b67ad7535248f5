# What decodes outside bytes needs no Rust, so the fuzzers can have it.
tenon_library(raft_formats LAYER 3
  PUBLIC tenon::base tenon::plugin
  SOURCES src/codec.cpp src/wire.cpp src/state_files.cpp src/entry_index.cpp src/log_entries.cpp)
target_include_directories(tenon_raft_formats INTERFACE src)

option(TENON_RAFT "Build the plug-in tenon.replication.raft (needs cargo 1.85 and protoc)" ${PROJECT_IS_TOP_LEVEL})
if(NOT TENON_RAFT OR TENON_FUZZ)
  return()
endif()

find_program(TENON_CARGO cargo HINTS $ENV{HOME}/.cargo/bin)
if(TENON_CARGO)
  execute_process(COMMAND ${TENON_CARGO} --version OUTPUT_VARIABLE cargo_says ERROR_QUIET)
  string(REGEX MATCH "[0-9]+\\.[0-9]+" cargo_version "${cargo_says}")
endif()
if(NOT cargo_version OR cargo_version VERSION_LESS 1.85)
  unset(TENON_CARGO CACHE)
  message(WARNING "tenon.replication.raft is left out: it needs cargo 1.85 or later. "
    "Run tests/install_packages.sh build, or configure with -DTENON_RAFT=OFF.")
  return()
endif()

# raft-rs generates its structs with protoc 3. Without one it runs a copy that it ships.
find_program(TENON_PROTOC protoc)
if(TENON_PROTOC)
  execute_process(COMMAND ${TENON_PROTOC} --version OUTPUT_VARIABLE protoc_says ERROR_QUIET)
endif()
if(protoc_says MATCHES "^libprotoc 3\\.")
  set(protoc PROTOC=${TENON_PROTOC})
else()
  set(protoc --unset=PROTOC)
endif()

set(shim ${CMAKE_CURRENT_BINARY_DIR}/libtenon_raft_shim.a)
add_custom_command(OUTPUT ${shim}
  COMMAND ${CMAKE_COMMAND} -E env ${protoc}
    ${TENON_CARGO} build --quiet --release --locked ${TENON_CARGO_OPTIONS}
  COMMAND ${CMAKE_COMMAND} -E copy ${TENON_CARGO_OUTPUT}/release/libtenon_raft_shim.a ${shim}
  DEPENDS shim/Cargo.toml shim/Cargo.lock shim/src/lib.rs
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/shim
  COMMENT "Building raft-rs and its shim with cargo" VERBATIM)
add_custom_target(tenon_raft_shim_build DEPENDS ${shim})
add_library(tenon_raft_shim STATIC IMPORTED GLOBAL)
set_target_properties(tenon_raft_shim PROPERTIES
  IMPORTED_LOCATION ${shim} INTERFACE_LINK_LIBRARIES "Threads::Threads;${CMAKE_DL_LIBS};m" INTERFACE_LINK_OPTIONS LINKER:--gc-sections)
add_dependencies(tenon_raft_shim tenon_raft_shim_build)

tenon_library(raft_driver LAYER 4
  PUBLIC tenon::raft_formats
  PRIVATE tenon::proto
  EXTERNAL tenon_raft_shim
  SOURCES src/consensus.cpp src/local_node.cpp src/log_writer.cpp src/checkpoints.cpp src/applier.cpp src/peers.cpp
    src/capability_guard.cpp src/sender.cpp src/leadership.cpp src/succession.cpp
    src/driver.cpp src/driver_damage.cpp src/driver_recovery.cpp src/driver_peers.cpp src/driver_commands.cpp
    src/driver_liveness.cpp src/driver_relay.cpp src/driver_joining.cpp src/driver_status.cpp)

tenon_library(replication_raft LAYER 5
  PUBLIC tenon::raft_driver tenon::replication_common
  PRIVATE tenon::tls_stream
  SOURCES
    src/connection.cpp
    src/directory.cpp
    src/kept_segments.cpp
    src/storage_log.cpp
    src/worker_threads.cpp
    src/host_broker.cpp
    src/options.cpp
    src/raft_plugin.cpp
    src/transport.cpp)
tenon_add_builtin_plugin(tenon.replication.raft
  LIB tenon::replication_raft ENTRY src/entry.cpp ENTRY_SYMBOL tenon_entry_replication_raft)
