tenon_library(store_common LAYER 3
  PUBLIC tenon::base tenon::proto tenon::plugin
  SOURCES src/host_services.cpp src/indexed_properties.cpp
    src/light_queues.cpp src/record.cpp
  HEADERS
    include/tenon/store/host_services.h
    include/tenon/store/light_queues.h
    include/tenon/store/record.h
    include/tenon/store/time_search.h)
