tenon_library(feature_timer LAYER 5
  PUBLIC tenon::feature_common
  SOURCES
    src/digest_format.cpp
    src/move_index.cpp
    src/move_target.cpp
    src/moves.cpp
    src/recall.cpp
    src/timer_digest.cpp
    src/timer_files.cpp
    src/timer_handover.cpp
    src/timer_queue.cpp
    src/timer_rebuild.cpp
    src/timer_report.cpp
    src/timer_rules.cpp
    src/timer_service.cpp
    src/timer_service_carry.cpp
    src/timer_service_snapshot.cpp
    src/timer_wheel.cpp)
target_include_directories(tenon_feature_timer INTERFACE src)
tenon_add_builtin_plugin(tenon.feature.timer
  LIB tenon::feature_timer ENTRY src/timer_feature.cpp ENTRY_SYMBOL tenon_entry_feature_timer)
