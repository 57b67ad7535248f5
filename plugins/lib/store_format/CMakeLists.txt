tenon_library(store_format LAYER 4
  PUBLIC tenon::base tenon::proto tenon::store_common
  SOURCES src/batch_queue.cpp src/checkpoint.cpp src/dledger.cpp src/index.cpp src/log_folders.cpp src/names.cpp src/unit.cpp
    src/frames.cpp src/log_judge.cpp src/manifest.cpp src/queue_origins.cpp src/torn.cpp
  HEADERS
    include/tenon/store_format/batch_queue.h
    include/tenon/store_format/block_sum.h
    include/tenon/store_format/checkpoint.h
    include/tenon/store_format/dledger.h
    include/tenon/store_format/frames.h
    include/tenon/store_format/index.h
    include/tenon/store_format/log_folders.h
    include/tenon/store_format/log_judge.h
    include/tenon/store_format/manifest.h
    include/tenon/store_format/names.h
    include/tenon/store_format/queue_origins.h
    include/tenon/store_format/torn.h
    include/tenon/store_format/unit.h)
