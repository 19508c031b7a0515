#include "storage/tier/stored_log.h"

#include <algorithm>

namespace flotilla::tier {

StoredLog AssembleLog(std::vector<StoredObject> objects, Offset log_start) {
  std::ranges::sort(objects, {}, [](const StoredObject& object) { return std::tuple(object.id.first, object.rank()); });
  StoredLog log{.folder = {}, .start = log_start, .end = log_start};
  std::vector<bool> used(objects.size());
  std::vector<const StoredObject*> covering;
  Term term;
  for (size_t next = 0;;) {
    for (; next < objects.size() && objects[next].id.first <= log.end; ++next) covering.push_back(&objects[next]);
    std::erase_if(covering, [&](const StoredObject* object) { return object->id.end <= log.end || object->id.term < term; });
    if (covering.empty()) {
      while (next < objects.size() && objects[next].id.term < term) ++next;
      if (next == objects.size()) break;
      log.lost.push_back({.first = log.end, .end = objects[next].id.first});
      log.end = objects[next].id.first;
      continue;
    }
    const StoredObject& best = **std::ranges::max_element(covering, {}, &StoredObject::rank);
    term = best.id.term;
    Offset end = best.id.end;
    for (size_t i = next; i < objects.size() && objects[i].id.first < end; ++i) {
      if (objects[i].id.term > term) end = objects[i].id.first;
    }
    log.pieces.push_back({.first = log.end, .end = end, .object = best});
    used[static_cast<size_t>(&best - objects.data())] = true;
    log.end = end;
  }
  for (size_t i = 0; i < objects.size(); ++i) {
    if (!used[i]) log.unused.push_back(objects[i]);
  }
  return log;
}

}  // namespace flotilla::tier
