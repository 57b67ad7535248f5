tenon_add_builtin_plugin(tenon.allocator.balanced LIB tenon::api ENTRY src/balanced.cpp ENTRY_SYMBOL tenon_entry_allocator_balanced)
