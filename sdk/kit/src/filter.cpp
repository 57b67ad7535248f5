// tenon.filter/1
#include "arguments.h"
#include "subject.h"

#include "tenon/host/thread_tag.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <string>
#include <vector>

namespace tenon::kit {
namespace {

using FilterTable = host::Interface<tenon_filter>;
using Verdicts = std::vector<std::uint8_t>;

/// Texts that clients may send: likely ones of several languages, and broken ones.
std::vector<std::string> sample_texts() {
  return {"a",
          "a=b",
          "/a=b",
          "a = 'b'",
          "TagA || TagB",
          "100",
          "amount",
          "amount>100",
          "amount > 100",
          "amount>n/a",
          "*",
          "",
          " ",
          "=",
          "'",
          "%s%n",
          std::string("a\0=b", 4),
          "a=\377\376",
          std::string(100'000, '('),
          "a=" + std::string(100'000, '9')};
}

/// Messages as the three steps of a filter see them.
class Messages {
 public:
  explicit Messages(const Session& session)
      : properties_(sample_properties(session)) {
    for (std::size_t i = 0; i < entries_.size(); ++i) {
      entries_[i].phys = 200 * i;
      entries_[i].bytes = 200;
      entries_[i].tags_code = i < 2 ? proto::java_hash(i == 0 ? "TagA" : "TagB") : 0;
      texts_.push_back(properties_[i].bytes());
    }
    for (const char* body : {R"({"a":"b"})",
                             R"({"a":null,"amount":"n/a"})",
                             "150",
                             "n/a",
                             R"({"a":)",
                             "",
                             "\377\376\1"}) {
      bodies_.emplace_back(body);
    }
    bodies_.emplace_back(std::string(100'000, '['));
  }
  std::size_t size() const { return entries_.size(); }

  Verdicts by_index(const FilterTable& f,
                    const tenon_filter_expr* e,
                    std::size_t from,
                    std::size_t n) const {
    return collect("match_index", n, TENON_MATCH_UNDECIDED, [&](std::uint8_t* out) {
      f->match_index(f.self, e, &entries_[from], entries_.kStride, n, out);
    });
  }
  Verdicts by_properties(const FilterTable& f,
                         const tenon_filter_expr* e,
                         std::size_t from,
                         std::size_t n) const {
    return collect("match_properties", n, TENON_MATCH_UNDECIDED, [&](std::uint8_t* out) {
      f->match_properties(f.self, e, &texts_[from], n, out);
    });
  }
  /// Shows each body with the properties of each of these messages.
  Verdicts by_body(const FilterTable& f,
                   const tenon_filter_expr* e,
                   const std::vector<std::size_t>& which) const {
    return collect(
        "match_body", which.size() * bodies_.size(), TENON_MATCH_YES, [&](std::uint8_t* out) {
          for (const std::size_t i : which) {
            for (const GuardedBytes& body : bodies_) {
              *out++ = f->match_body(f.self, e, texts_[i], body.bytes());
            }
          }
        });
  }

 private:
  static Verdicts collect(std::string_view function,
                          std::size_t n,
                          std::uint8_t highest,
                          const std::function<void(std::uint8_t*)>& match) {
    const GuardedBytes out(std::string(n, static_cast<char>(kPoison)));
    match(out.data());
    require(first_failure().empty(), "{}", first_failure());
    for (std::size_t i = 0; i < n; ++i) {
      require(
          out.data()[i] != kPoison, "{} gave no verdict for message {} of {}", function, i + 1, n);
      require(out.data()[i] <= highest,
              "{} gave the verdict {}, which it must not",
              function,
              out.data()[i]);
    }
    return {out.data(), out.data() + n};
  }

  std::vector<GuardedBytes> properties_;
  StridedArray<tenon_index_entry> entries_{properties_.size()};
  std::vector<tenon_bytes> texts_{};
  std::vector<GuardedBytes> bodies_{};
};

/// The text is gone when this returns, as in a broker.
tenon_status compile_text(const Session& session,
                          const FilterTable& f,
                          std::string_view type,
                          std::string_view text,
                          std::vector<tenon_filter_expr*>& compiled) {
  const GuardedBytes fenced_type(type);
  const GuardedBytes fenced(text);
  tenon_filter_expr* e = nullptr;
  const tenon_status status = session.attempt("compile", [&](tenon_error* err) {
    return f->compile(f.self, fenced_type.str(), fenced.str(), 0, &e, err);
  });
  if (status >= 0) {
    compiled.push_back(e);
  }
  if (f->validate != nullptr) {
    std::uint32_t where = 0;
    const tenon_status verdict = session.attempt("validate", [&](tenon_error* err) {
      return f->validate(f.self, fenced_type.str(), fenced.str(), &where, err);
    });
    require((verdict < 0) == (status < 0), "validate and compile disagree about \"{:.40}\"", text);
  }
  return status;
}

void check_matching(const Session& session,
                    const FilterTable& f,
                    const Messages& messages,
                    const tenon_filter_expr* e) {
  const std::size_t n = messages.size();
  const host::ThreadTag io(TENON_AT_IO);
  session.calling("match_index");
  const Verdicts by_index = messages.by_index(f, e, 0, n);
  for (std::size_t i = 0; i < n; ++i) {
    require(messages.by_index(f, e, i, 1)[0] == by_index[i],
            "match_index judges an entry differently in a batch and alone; step by the stride "
            "(TENON_AT)");
  }
  session.calling("match_properties");
  const Verdicts by_properties = messages.by_properties(f, e, 0, n);
  for (std::size_t i = 0; i < n; ++i) {
    require(messages.by_properties(f, e, i, 1)[0] == by_properties[i],
            "match_properties judges a message differently in a batch and alone");
  }
  std::vector<std::size_t> undecided;
  for (std::size_t i = 0; i < n; ++i) {
    if (by_index[i] == TENON_MATCH_UNDECIDED && by_properties[i] == TENON_MATCH_UNDECIDED) {
      undecided.push_back(i);
    }
  }
  require(undecided.empty() || f->match_body != nullptr,
          "match_properties leaves a message undecided, and there is no match_body");
  if (undecided.empty() && f->match_body != nullptr && (f->caps & TENON_FILTER_BODY) != 0) {
    undecided.push_back(0);
  }
  session.calling("match_body");
  const Verdicts by_body = messages.by_body(f, e, undecided);
  if ((f->caps & TENON_FILTER_THREAD_AFFINE) == 0) {
    session.concurrently("a match function", TENON_AT_IO, [&] {
      for (int round = 0; round < 20; ++round) {
        require(messages.by_index(f, e, 0, n) == by_index &&
                    messages.by_properties(f, e, 0, n) == by_properties,
                "verdicts change when several threads use one expression");
      }
      require(messages.by_body(f, e, undecided) == by_body,
              "match_body changes its verdicts when several threads use one expression");
    });
  }
}

}  // namespace

void check_filter(const Session& session) {
  session.rule("starts, with every required function");
  Subject subject(session);
  const FilterTable f = subject.interface<tenon_filter>(TENON_FILTER_IID);
  subject.activate();
  std::vector<std::string_view> types;
  for (const char* const* type = f->types; *type != nullptr; ++type) {
    types.emplace_back(*type);
    require(!types.back().empty() && types.back().find(':') == std::string_view::npos,
            "no client can name the type \"{}\"",
            *type);
  }
  require(!types.empty(), "the list of types is empty");

  session.rule("compile accepts or rejects any text, and reads only its length");
  std::vector<tenon_filter_expr*> compiled;
  for (const std::string& text : session.options.expressions) {
    const std::size_t before = compiled.size();
    for (const std::string_view type : types) {
      compile_text(session, f, type, text, compiled);
    }
    require(compiled.size() > before, "compile rejects \"{}\"", text);
  }
  for (const std::string_view type : types) {
    for (const std::string& text : sample_texts()) {
      compile_text(session, f, type, text, compiled);
    }
  }

  session.rule("gives each message one verdict, the same on every thread");
  if (compiled.empty()) {
    session.skip("none of the kit's expressions compiles; give one with --expression");
  }
  const Messages messages(session);
  for (tenon_filter_expr* e : compiled) {
    check_matching(session, f, messages, e);
    if (f->explain != nullptr) {
      Collector out;
      session.calling("explain");
      f->explain(f.self, e, &out.sink);
    }
    session.calling("release");
    f->release(f.self, e);
  }
  finish_and_replace(session, subject);
}

}  // namespace tenon::kit
