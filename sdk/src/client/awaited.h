// Makes a blocking call awaitable.
#pragma once

#include "client/client_core.h"
#include "consumer/listener_pool.h"

#include "tenon/sdk/task.h"

#include <exception>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

namespace tenon::sdk::detail {

/// Runs `call` on a thread that the client keeps for this, and finishes the task on the executor if
/// there is one. The client lives until the call has ended.
template <class Call, class T = std::invoke_result_t<Call&>>
Task<T> awaited(const std::shared_ptr<ClientCore>& client, Call call) {
  struct Job {
    std::shared_ptr<ClientCore> client;
    std::optional<Call> call;
  };
  auto job = std::make_shared<Job>(Job{client, std::move(call)});
  auto state = std::make_shared<TaskState<T>>();
  client->awaited_calls().post([job, state, executor = client->options().executor] {
    try {
      state->set((*job->call)());
    } catch (...) {
      state->set(std::current_exception());
    }
    // First, so that the program's handles are the last ones when it goes on.
    job->call.reset();
    job->client.reset();
    if (executor) {
      executor([state] { state->finish(); });
    } else {
      state->finish();
    }
  });
  return Task<T>(std::move(state));
}

}  // namespace tenon::sdk::detail
