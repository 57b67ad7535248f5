// The texts that the broker and an endpoint exchange. Thread: any.
#pragma once

#include "tenon/abi/txn_check.h"
#include "tenon/base/result.h"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::txn_http {

enum class Answer : std::uint8_t { kAwaited, kCommit, kRollback, kUnknown, kFailed };

/// A JSON object, which is the same for each copy of a half message.
std::string question_about(const tenon_half& half);

/// @return kCommit, kRollback or kUnknown; otherwise an error that does not quote the body
Result<Answer> read_answer(unsigned status, std::string_view body);

}  // namespace tenon::txn_http
