# The arithmetic that several allocators share; header-only, compiled into each of them.
tenon_library(allocator_rules LAYER 2
  PUBLIC tenon::plugin
  HEADERS include/tenon/allocator_rules/rules.h)
