#include "arguments.h"

#include <cctype>
#include <new>
#include <set>
#include <variant>

#include <sys/mman.h>
#include <unistd.h>

namespace tenon::kit {
namespace {

void collect(void* ctx, const tenon_kv* kv, std::size_t n) noexcept {
  for (const tenon_kv& pair : std::span(kv, n)) {
    static_cast<Collector*>(ctx)->pairs.emplace_back(host::text(pair.key), host::text(pair.value));
  }
}

void add_words(std::string_view text, std::set<std::string>& words) {
  const auto is_letter = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.';
  };
  while (!text.empty()) {
    const std::string word(text.begin(), std::ranges::find_if_not(text, is_letter));
    text.remove_prefix(std::max<std::size_t>(word.size(), 1));
    if (!word.empty()) {
      words.insert(word);
    }
  }
}

/// The properties that the plug-in is likely to read.
std::set<std::string> likely_properties(const Session& session) {
  std::set<std::string> names{
      "a", "amount", "count", "id", "price", "priority", "region", "KEYS", "TAGS"};
  for (const std::string& expression : session.options.expressions) {
    add_words(expression, names);
  }
  for (const host::ConfigKeyInfo& key : session.plugin.keys) {
    add_words(key.default_text, names);
  }
  if (const auto* options = std::get_if<ConfigNode::Table>(&session.options.options.value)) {
    for (const auto& option : *options) {
      if (const auto* text = std::get_if<std::string>(&option.second.value)) {
        add_words(*text, names);
      }
    }
  }
  return names;
}

}  // namespace

GuardedBytes::GuardedBytes(std::string_view content) {
  const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  const std::size_t usable = (content.size() / page + 1) * page;
  void* memory = ::mmap(nullptr, usable + page, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED || ::mprotect(memory, usable, PROT_READ | PROT_WRITE) != 0) {
    throw std::bad_alloc();
  }
  mapping_ = {static_cast<std::uint8_t*>(memory), usable + page};
  content_ = mapping_.subspan(usable - content.size(), content.size());
  content.copy(reinterpret_cast<char*>(content_.data()), content.size());
}

GuardedBytes::~GuardedBytes() {
  if (!mapping_.empty()) {
    ::munmap(mapping_.data(), mapping_.size());
  }
}

Collector::Collector()
    : sink{sizeof(tenon_sink), 0, this, collect} {}

std::vector<GuardedBytes> sample_properties(const Session& session) {
  std::vector<GuardedBytes> out;
  for (const char* text : {"TAGS\1TagA\2a\1b\2UNIQ_KEY\1C0FFEE\2",
                           "TAGS\1TagB\2a\1c\2region\1east",
                           "",
                           "a\1",
                           "\2\2\1\2a",
                           "a\1\377\376\2"}) {
    out.emplace_back(text);
  }
  out.emplace_back("a\1" + std::string(32'000, '9'));
  const std::set<std::string> names = likely_properties(session);
  for (const char* value : {"150", "n/a", "", "-1", "1.5e999", "99999999999999999999", "\377"}) {
    std::string text;
    for (const std::string& name : names) {
      text += fmt::format("{}\1{}\2", name, value);
    }
    out.emplace_back(text);
  }
  return out;
}

StridedArray<tenon_queue_ref> sample_queues(std::uint32_t count) {
  StridedArray<tenon_queue_ref> queues(count);
  const std::uint32_t on_first = (count + 1) / 2;
  for (std::uint32_t i = 0; i < count; ++i) {
    queues[i] = {host::abi_str(i < on_first ? "broker-a" : "broker-b"), i % on_first, 0};
  }
  return queues;
}

}  // namespace tenon::kit
