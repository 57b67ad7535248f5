// tenon archive check|restore
#pragma once

#include "commands/context.h"

#include "tenon/archive/catalog.h"

namespace tenon::app {

void add_archive(CLI::App& app, Context& context);
void add_archive_flush(CLI::App& archive, Context& context);

/// Writes a store whose log begins behind the catalog's, with `marker`. `root` is new or empty, and
/// is empty again after an error.
Result<> write_restored_store(const archive::Catalog& catalog,
                              const archive::CatalogName& marker,
                              const std::string& root);

}  // namespace tenon::app
