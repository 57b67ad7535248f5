tenon_library(service_common LAYER 3
  PUBLIC tenon::plugin tenon::asio
  HEADERS include/tenon/service/client_address.h)
