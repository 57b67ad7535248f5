tenon_test(unit_txn_http SOURCES schedule_test.cpp LINK tenon::txn_http)
