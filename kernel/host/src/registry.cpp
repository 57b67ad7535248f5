#include "instance.h"
#include "library.h"

#include "tenon/base/cores.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/base/similar.h"
#include "tenon/host/thread_tag.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <map>
#include <set>
#include <utility>

namespace tenon::host {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kSuffix = ".tenon.so";
constexpr std::chrono::milliseconds kProbeTimeout{5000};

std::string_view stem_of(std::string_view name) {
  return name.ends_with(kSuffix) ? name.substr(0, name.size() - kSuffix.size())
                                 : std::string_view{};
}

/// `<id>.tenon.so` or `<id>-<version>.tenon.so`.
bool named_for(const fs::path& file, std::string_view id) {
  const std::string name = file.filename().string();
  std::string_view stem = stem_of(name);
  if (!stem.starts_with(id)) {
    return false;
  }
  stem.remove_prefix(id.size());
  return stem.empty() || (stem.size() > 1 && stem[0] == '-' && stem[1] >= '0' && stem[1] <= '9');
}

std::vector<fs::path> plugin_files(const fs::path& dir) {
  std::vector<fs::path> files;
  std::error_code ec;
  for (auto it = fs::directory_iterator(dir, ec); !ec && it != fs::directory_iterator();
       it.increment(ec)) {
    if (it->path().filename().string().ends_with(kSuffix)) {
      files.push_back(it->path());
    }
  }
  std::sort(files.begin(), files.end());
  return files;
}

std::vector<fs::path> split_paths(std::string_view text) {
  std::vector<fs::path> out;
  while (!text.empty()) {
    const auto colon = text.find(':');
    if (const std::string_view part = text.substr(0, colon); !part.empty()) {
      out.emplace_back(part);
    }
    text = colon == std::string_view::npos ? std::string_view{} : text.substr(colon + 1);
  }
  return out;
}

/// In the plug-in directory of a build tree: each bundled plug-in, and the command that builds it.
std::map<std::string, std::string> build_commands(const fs::path& dir) {
  std::map<std::string, std::string> commands;
  std::ifstream file(dir / "build_commands.txt");
  for (std::string id; file >> id >> std::ws;) {
    std::getline(file, commands[id]);
  }
  return commands;
}

/// As did_you_mean(), but the last part of an id counts first, as people often write only that.
std::string similar_ids(std::string_view id, std::span<const std::string> known) {
  const auto last_part = [](std::string_view text) { return text.substr(text.rfind('.') + 1); };
  for (const std::size_t mistakes : {0U, 1U}) {
    std::vector<std::string> near;
    for (const std::string& other : std::set(known.begin(), known.end())) {
      if (edit_distance(last_part(id), last_part(other)) == mistakes) {
        near.push_back(other);
      }
    }
    if (!near.empty()) {
      const std::string one = did_you_mean(id, near);
      return one.empty() ? fmt::format(", did you mean \"{}\"", fmt::join(near, "\" or \"")) : one;
    }
  }
  return did_you_mean(id, known);
}

using LibraryPtr = std::shared_ptr<const Library>;

struct Found {
  LibraryPtr library{};
  const PluginInfo* info = nullptr;
};

class RegistryImpl final : public PluginRegistry {
 public:
  explicit RegistryImpl(RegistryOptions options)
      : options_(std::move(options)),
        core_(std::make_shared<ExecCore>(std::clamp<std::size_t>(usable_cores(), 2, 4))) {}

  Result<> add_static(const tenon_entry* entry) override;
  Result<std::vector<PluginInfo>> load(const fs::path& file) override;
  std::vector<PluginInfo> list() override;
  Result<PluginInfo> describe(std::string_view id_or_path) override;
  Result<PluginInfo> refresh(std::string_view id_or_path) override;
  Result<std::unique_ptr<Instance>> create(std::string_view id_or_path,
                                           const InstanceOptions& options) override;
  void visit_active(const InstanceVisitor& visitor) override { active_->visit(visitor); }

 private:
  std::vector<fs::path> directories() const;
  struct Search {
    bool copy = false;   ///< see Library::open()
    bool again = false;  ///< also for an id that was found before
  };
  Result<Found> resolve(std::string_view id_or_path, Search how);
  Result<Found> resolve_path(const fs::path& file, Search how);
  Found find_loaded(const std::vector<LibraryPtr>& in, std::string_view id) const;
  /// Best version among the files of one folder; refusals are kept for the error text.
  Found best_of(const std::vector<fs::path>& files,
                std::string_view id,
                Search how,
                std::vector<Error>& refusals);
  Error not_found(std::string_view id, std::vector<std::string> others) const;
  void keep(const LibraryPtr& library);

  const RegistryOptions options_;
  const std::shared_ptr<ExecCore> core_;
  const std::shared_ptr<ActiveInstances> active_ = std::make_shared<ActiveInstances>();
  std::vector<LibraryPtr> linked_;
  std::vector<LibraryPtr> files_;
};

std::vector<fs::path> RegistryImpl::directories() const {
  std::vector<fs::path> all = options_.search_path;
  if (options_.use_environment) {
    // Read at start and on [control] only, where nobody changes the environment.
    if (const char* env = ::secure_getenv("TENON_PLUGIN_PATH")) {
      for (fs::path& p : split_paths(env)) {
        all.push_back(std::move(p));
      }
    }
    for (fs::path& p : default_plugin_dirs()) {
      all.push_back(std::move(p));
    }
  }
  std::vector<fs::path> out;
  std::set<fs::path> seen;
  for (const fs::path& p : all) {
    std::error_code ec;
    const fs::path real = fs::weakly_canonical(p, ec);
    if (seen.insert(ec ? p : real).second) {
      out.push_back(ec ? p : real);
    }
  }
  return out;
}

void RegistryImpl::keep(const LibraryPtr& library) {
  std::erase_if(files_, [&library](const LibraryPtr& l) { return l->file() == library->file(); });
  files_.push_back(library);
}

Result<> RegistryImpl::add_static(const tenon_entry* entry) {
  const ControlScope control;
  TENON_TRY(auto library, Library::open_static(entry));
  for (const PluginInfo& p : library->plugins()) {
    if (find_loaded(linked_, p.id).info != nullptr) {
      return Error{Errc::kConflict,
                   fmt::format("a plug-in with the id \"{}\" is linked in already", p.id)};
    }
  }
  linked_.push_back(std::move(library));
  return ok();
}

Result<std::vector<PluginInfo>> RegistryImpl::load(const fs::path& file) {
  const ControlScope control;
  TENON_TRY(auto library, Library::open(file, options_.insecure, options_.private_copies));
  keep(library);
  return library->plugins();
}

Found RegistryImpl::find_loaded(const std::vector<LibraryPtr>& in, std::string_view id) const {
  Found best;
  for (const LibraryPtr& l : in) {
    const PluginInfo* info = l->find(id);
    if (info != nullptr &&
        (best.info == nullptr || compare_versions(info->version, best.info->version) > 0)) {
      best = {l, info};
    }
  }
  return best;
}

Found RegistryImpl::best_of(const std::vector<fs::path>& files,
                            std::string_view id,
                            Search how,
                            std::vector<Error>& refusals) {
  Found best;
  for (const fs::path& file : files) {
    auto library = Library::open(file, options_.insecure, how.copy);
    if (!library) {
      refusals.push_back(library.error());
      continue;
    }
    const PluginInfo* info = library.value()->find(id);
    if (info == nullptr) {
      continue;
    }
    if (best.info == nullptr) {
      best = {library.value(), info};
      continue;
    }
    const bool better = compare_versions(info->version, best.info->version) > 0;
    const PluginInfo& used = better ? *info : *best.info;
    const PluginInfo& other = better ? *best.info : *info;
    log_warn("host",
             "two files contain one plug-in, the higher version is used plugin={} used={} "
             "version={} other={} version={}",
             id,
             used.file.string(),
             used.version,
             other.file.string(),
             other.version);
    if (better) {
      best = {library.value(), info};
    }
  }
  return best;
}

Result<Found> RegistryImpl::resolve_path(const fs::path& file, Search how) {
  TENON_TRY(auto library, Library::open(file, options_.insecure, how.copy));
  keep(library);
  if (library->plugins().size() != 1) {
    std::string ids;
    for (const PluginInfo& p : library->plugins()) {
      ids += (ids.empty() ? "" : ", ") + p.id;
    }
    return Error{
        Errc::kInvalid,
        fmt::format("{} contains several plug-ins ({}); name one by its id", file.string(), ids)};
  }
  return Found{library, &library->plugins().front()};
}

Result<Found> RegistryImpl::resolve(std::string_view id, Search how) {
  if (id.find('/') != std::string_view::npos) {
    return resolve_path(fs::path(id), how);
  }
  if (const Found f = find_loaded(linked_, id); f.info != nullptr) {
    return f;
  }
  const Found known = find_loaded(files_, id);
  if (known.info != nullptr && !how.again) {
    return known;
  }
  std::vector<Error> refusals;
  const std::vector<fs::path> dirs = directories();
  for (const fs::path& dir : dirs) {
    std::vector<fs::path> named = plugin_files(dir);
    std::erase_if(named, [&](const fs::path& f) { return !named_for(f, id); });
    if (const Found f = best_of(named, id, how, refusals); f.info != nullptr) {
      for (const Error& e : refusals) {
        log_warn("host", "plug-in file is passed over reason={}", quote_text(e.detail));
      }
      keep(f.library);
      return f;
    }
  }
  if (!refusals.empty()) {
    return refusals.front();
  }
  if (known.info != nullptr && !known.library->file_changed()) {
    return known;
  }
  // No file is named for it: look into the others, in child processes because they may be anything.
  std::vector<std::string> others;
  std::string incompatible;  // such a file may be the one that is meant
  for (const LibraryPtr& l : linked_) {
    for (const PluginInfo& p : l->plugins()) {
      others.push_back(p.id);
    }
  }
  for (const fs::path& dir : dirs) {
    for (const fs::path& file : plugin_files(dir)) {
      const auto inside = probe_in_child(file, kProbeTimeout, options_.insecure);
      if (!inside) {
        if (inside.error().code == Errc::kIncompatible) {
          incompatible += "; passed over " + inside.error().detail;
        }
        continue;
      }
      for (const PluginInfo& p : inside.value()) {
        if (p.id == id) {
          const Found f = best_of({file}, id, how, refusals);
          if (f.info != nullptr) {
            keep(f.library);
            return f;
          }
        }
        others.push_back(p.id);
      }
    }
  }
  if (!refusals.empty()) {
    return refusals.front();
  }
  Error missing = not_found(id, std::move(others));
  missing.detail += incompatible;
  return missing;
}

Error RegistryImpl::not_found(std::string_view id, std::vector<std::string> others) const {
  std::string where;
  for (const fs::path& d : directories()) {
    for (const auto& [bundled, command] : build_commands(d)) {
      if (bundled == id) {
        return Error{Errc::kNotFound,
                     fmt::format("no plug-in \"{}\": it is not built yet; run: {}", id, command)};
      }
      others.push_back(bundled);
    }
    std::error_code ec;
    where += (where.empty() ? "" : ", ") + d.string() +
             (fs::is_directory(d, ec) ? "" : " (does not exist)");
  }
  return Error{Errc::kNotFound,
               fmt::format("no plug-in \"{}\"{}; searched {}",
                           id,
                           similar_ids(id, others),
                           where.empty() ? "no directory" : where)};
}

std::vector<PluginInfo> RegistryImpl::list() {
  std::vector<PluginInfo> out;
  std::map<std::string, std::string> first;  // id → where the one that is used lies
  const auto add = [&](PluginInfo info, const std::string& where) {
    const auto [it, fresh] = first.emplace(info.id, where);
    if (!fresh && info.refused.empty()) {
      info.refused = fmt::format("not used, {} comes first", it->second);
    }
    out.push_back(std::move(info));
  };
  {
    const ControlScope control;
    for (const LibraryPtr& l : linked_) {
      for (const PluginInfo& p : l->plugins()) {
        add(p, "the linked-in one");
      }
    }
  }
  for (const fs::path& dir : directories()) {
    std::vector<PluginInfo> here;
    for (const fs::path& file : plugin_files(dir)) {
      auto plugins = probe_in_child(file, kProbeTimeout, options_.insecure);
      if (plugins) {
        here.insert(here.end(), plugins.value().begin(), plugins.value().end());
        continue;
      }
      PluginInfo refused;
      refused.file = file;
      refused.refused = plugins.error().detail;
      out.push_back(std::move(refused));
    }
    std::stable_sort(here.begin(), here.end(), [](const PluginInfo& a, const PluginInfo& b) {
      return a.id != b.id ? a.id < b.id : compare_versions(a.version, b.version) > 0;
    });
    for (PluginInfo& p : here) {
      const std::string where = p.file.string();
      add(std::move(p), where);
    }
  }
  return out;
}

Result<PluginInfo> RegistryImpl::describe(std::string_view id_or_path) {
  const ControlScope control;
  TENON_TRY(auto found, resolve(id_or_path, {.copy = options_.private_copies}));
  return *found.info;
}

Result<PluginInfo> RegistryImpl::refresh(std::string_view id_or_path) {
  const ControlScope control;
  TENON_TRY(auto found, resolve(id_or_path, {.copy = options_.private_copies, .again = true}));
  // Other files would win if their version is higher, and would keep replaced code inited.
  std::erase_if(files_, [&found](const LibraryPtr& l) {
    return l->file() != found.library->file() && l->find(found.info->id) != nullptr;
  });
  return *found.info;
}

Result<std::unique_ptr<Instance>> RegistryImpl::create(std::string_view id_or_path,
                                                       const InstanceOptions& options) {
  const ControlScope control;
  TENON_TRY(auto found,
            resolve(id_or_path, {.copy = options_.private_copies && !options.in_place}));
  return create_instance(found.library, *found.info, options, options_, core_, active_);
}

/// The file that the kernel has mapped at an address; empty if there is none.
/// Trap: dladdr() names a program by its argv[0] and a library as it was asked for. Both may be
/// relative, and would then lead into the working directory.
fs::path file_mapped_at(std::uintptr_t address) {
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    char* dash = nullptr;
    const std::uintptr_t begin = std::strtoull(line.c_str(), &dash, 16);
    if (*dash == '-' && begin <= address && address < std::strtoull(dash + 1, nullptr, 16)) {
      return line.substr(std::min(line.find('/'), line.size()));
    }
  }
  return {};
}

}  // namespace

std::vector<fs::path> default_plugin_dirs() {
  std::error_code ec;
  const fs::path exe = fs::read_symlink("/proc/self/exe", ec);
  if (ec) {
    return {};
  }
  const fs::path prefix = exe.parent_path().parent_path();
  std::vector<fs::path> out{prefix / "plugins", prefix / TENON_LIBDIR / "tenon/plugins"};
#ifdef TENON_TRIPLET
  out.push_back(prefix / "lib" / TENON_TRIPLET / "tenon/plugins");
#endif
  // Linked into a shared library (the client SDK): the folder beside it.
  const fs::path self = file_mapped_at(reinterpret_cast<std::uintptr_t>(&file_mapped_at));
  if (self.is_absolute() && self != exe) {
    out.push_back(self.parent_path() / "tenon/plugins");
  }
  return out;
}

std::unique_ptr<PluginRegistry> PluginRegistry::create(RegistryOptions options) {
  return std::make_unique<RegistryImpl>(std::move(options));
}

}  // namespace tenon::host
