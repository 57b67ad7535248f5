tenon_library(feature_delay LAYER 5
  PUBLIC tenon::feature_common tenon::letters
  SOURCES
    src/delay_queue.cpp
    src/delay_report.cpp
    src/delay_send.cpp
    src/delay_service.cpp
    src/failed_message.cpp
    src/letter_carry.cpp
    src/level_carry.cpp
    src/send_back.cpp
    src/stand_in.cpp
    src/unread_retries.cpp)
target_include_directories(tenon_feature_delay INTERFACE src)
tenon_add_builtin_plugin(tenon.feature.delay
  LIB tenon::feature_delay ENTRY src/delay_feature.cpp ENTRY_SYMBOL tenon_entry_feature_delay)
