tenon_library(proto LAYER 2
  PUBLIC tenon::base
  EXTERNAL tenon_ext_boost
  EXTERNAL_PRIVATE ZLIB::ZLIB ${TENON_LZ4} ${TENON_ZSTD} OpenSSL::Crypto
  # Objects of their own, so that a plug-in that does not call them does not need OpenSSL or the compressors.
  ALONE src/acl.cpp src/base64.cpp src/batch_cache.cpp src/batch_codec.cpp src/batch_reads.cpp
    src/compression.cpp src/inner_batch.cpp
  SOURCES
    src/acl.cpp
    src/base64.cpp
    src/batch_cache.cpp
    src/batch_codec.cpp
    src/batch_reads.cpp
    src/bodies_admin.cpp
    src/bodies_client.cpp
    src/bodies_meta.cpp
    src/bodies_route.cpp
    src/bodies_running_info.cpp
    src/body_codec.cpp
    src/boost_json.cpp
    src/command.cpp
    src/command_binary.cpp
    src/command_json.cpp
    src/compression.cpp
    src/default_members.cpp
    src/fields.cpp
    src/frame.cpp
    src/frame_writer.cpp
    src/host_addr.cpp
    src/inner_batch.cpp
    src/java_hash.cpp
    src/json_document.cpp
    src/json_escape.cpp
    src/json_normalize.cpp
    src/json_scan.cpp
    src/json_writer.cpp
    src/message.cpp
    src/peek.cpp
    src/properties.cpp
    src/limits.cpp
    src/remark_kind.cpp
    src/tag_expression.cpp
  HEADERS
    include/tenon/proto/acl.h
    include/tenon/proto/roster.h
    include/tenon/proto/sign.h
    include/tenon/proto/base64.h
    include/tenon/proto/batch_cache.h
    include/tenon/proto/batch_codec.h
    include/tenon/proto/batch_positions.h
    include/tenon/proto/batch_reads.h
    include/tenon/proto/bodies.h
    include/tenon/proto/bodies_admin.h
    include/tenon/proto/check_codes.h
    include/tenon/proto/codes.h
    include/tenon/proto/command.h
    include/tenon/proto/default_members.h
    include/tenon/proto/cut_tail.h
    include/tenon/proto/fields.h
    include/tenon/proto/frame.h
    include/tenon/proto/inflate.h
    include/tenon/proto/inner_batch.h
    include/tenon/proto/java_layout.h
    include/tenon/proto/json.h
    include/tenon/proto/json_enum.h
    include/tenon/proto/json_dialect.h
    include/tenon/proto/limits.h
    include/tenon/proto/message.h
    include/tenon/proto/mirror.h
    include/tenon/proto/moving.h
    include/tenon/proto/lag_codes.h
    include/tenon/proto/pop_window.h
    include/tenon/proto/peek.h
    include/tenon/proto/properties.h
    include/tenon/proto/registration.h
    include/tenon/proto/remark_kind.h
    include/tenon/proto/tag_expression.h
    include/tenon/proto/unconfirmed.h)
