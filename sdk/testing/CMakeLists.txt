# tenon::testing: a name server and a broker inside the test program of an application. It brings the broker, so it stands
# above the SDK, which knows nothing of it; both forms use the SDK of the program, because errors of both are compared.
set(testing_parts tenon::broker tenon::namesrv tenon::net tenon::proto tenon::host tenon::config tenon::base)
set(testing_features tenon::plugin_static_feature_delay tenon::plugin_static_feature_pop tenon::plugin_static_feature_reports
  tenon::plugin_static_feature_timer tenon::plugin_static_feature_transaction)
tenon_library(testing_static LAYER 5
  PUBLIC tenon::sdk_static
  PRIVATE ${testing_parts}
  EXTERNAL_PRIVATE tenon::plugin_static_store_memory tenon::plugin_static_store_file tenon::plugin_static_filter_sql92
    tenon::plugin_static_txn_default ${testing_features}
  SOURCES src/broker.cpp src/faults.cpp
  HEADERS include/tenon/testing.h)
# Broker::Parts has members of types that are its source's own; compilers warn when that source is included by another.
set_target_properties(tenon_testing_static PROPERTIES UNITY_BUILD OFF)

# libtenon_testing.so: the same objects and everything below them hidden, beside libtenon.so.
add_library(tenon_testing SHARED $<TARGET_OBJECTS:tenon_testing_static>)
add_library(tenon::testing ALIAS tenon_testing)
tenon_compile_options(tenon_testing)
target_link_libraries(tenon_testing PUBLIC tenon_sdk
  PRIVATE ${testing_parts} tenon::plugin_static_store_memory tenon::plugin_static_store_file
    tenon::plugin_static_filter_sql92 tenon::plugin_static_txn_default ${testing_features})
target_link_options(tenon_testing PRIVATE LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/libtenon_testing.map LINKER:--exclude-libs,ALL)
set_target_properties(tenon_testing PROPERTIES LINKER_LANGUAGE CXX SOVERSION ${sdk_soversion}
  EXPORT_NAME testing LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libtenon_testing.map LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
target_sources(tenon_testing PUBLIC FILE_SET HEADERS BASE_DIRS include FILES include/tenon/testing.h)
install(TARGETS tenon_testing EXPORT tenonClientTargets
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT tenon_client
  FILE_SET HEADERS COMPONENT tenon_client)
