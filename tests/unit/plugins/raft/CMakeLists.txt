if(NOT TARGET tenon::raft_driver)
  return()
endif()

tenon_library(raft_models LAYER 5 PUBLIC tenon::raft_driver SOURCES model_disk.cpp model_group.cpp schedule.cpp)
tenon_test(raft_test COMPUTES TIMEOUT 900
  SOURCES damage_test.cpp formats_test.cpp liveness_test.cpp scripted_test.cpp simulator_test.cpp joining_test.cpp
    succession_test.cpp
  LINK tenon::raft_models)
if(TENON_SANITIZE OR CMAKE_BUILD_TYPE STREQUAL "Debug")
  set_property(TEST raft_test APPEND PROPERTY ENVIRONMENT TENON_SEEDS=100)
endif()
add_custom_target(raft_simulator_long
  COMMAND ${CMAKE_COMMAND} -E env TENON_SEEDS=100000 $<TARGET_FILE:raft_test> "--test-case=random schedules*"
  DEPENDS raft_test USES_TERMINAL VERBATIM)
