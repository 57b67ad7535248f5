tenon_library(letters LAYER 3 COLD
  PUBLIC tenon::base tenon::proto
  SOURCES src/journal.cpp
  HEADERS include/tenon/letters/journal.h)
