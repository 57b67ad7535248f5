tenon_library(replication_common LAYER 3
  PUBLIC tenon::tls tenon::plugin
  PRIVATE tenon::base
  SOURCES src/port_security.cpp
  HEADERS include/tenon/replication/port_security.h)
