// The light queues that a record of the log is in besides its own (spec: store §21).
#pragma once

#include "tenon/proto/message.h"
#include "tenon/store/light_queues.h"

#include <utility>

namespace tenon::store_tool {

/// Calls use(name, offset) for each, as the storage does when it makes its queues anew.
template <class Use>
void for_each_light_entry(const proto::MessageView& m, Use&& use) {
  const store::LightTexts texts = store::light_texts(m.properties);
  if (!texts.offsets.empty() && store::are_light_names(texts.queues)) {
    store::for_each_light(texts, std::forward<Use>(use));
  }
}

}  // namespace tenon::store_tool
