#include "client/cli/mirror_text.h"

#include <algorithm>
#include <ostream>
#include <set>
#include <string>

#include "client/cli/table.h"
#include "client/copy/holes.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

std::string MirrorAgeText(int64_t time_ms, int64_t now_ms) { return time_ms == 0 ? "" : SpanText(std::max<int64_t>(0, now_ms - time_ms)); }

void PrintCopyTable(Session& session, const std::vector<copy::CopyStatus>& topics) {
  const int64_t now_ms = SystemClock().WallMillis();
  std::vector<std::string> header = {"TOPIC", "STATE", "LAG", "LAG-TIME", "OFFSETS-AGE", "HOLES"};
  if (session.wide()) header.insert(header.end(), {"REPORT-AGE", "MIRROR", "SOURCE-CLUSTER"});
  Table table(header);
  for (const copy::CopyStatus& topic : topics) {
    const bool promoted = topic.state() == mirror::v1::COPY_STATE_PROMOTED;
    std::vector<std::string> row = {topic.topic(),
                                    copy::StateText(topic.state()),
                                    topic.has_lag_records() ? std::to_string(topic.lag_records()) : "",
                                    topic.has_lag_ms() ? SpanText(topic.lag_ms()) : "",
                                    promoted ? "" : MirrorAgeText(topic.report().offsets_time_ms(), now_ms),
                                    std::to_string(topic.copy().holes_size())};
    if (session.wide()) {
      row.insert(row.end(),
                 {MirrorAgeText(topic.report().report_time_ms(), now_ms), topic.report().mirror(), topic.copy().origin().cluster_id()});
    }
    table.Add(row);
  }
  table.Print(session.out());
}

}  // namespace

void PrintCopies(Session& session, const std::vector<copy::CopyStatus>& topics) {
  if (session.json()) {
    mirror::v1::CopyStatusList list;
    for (const copy::CopyStatus& topic : topics) *list.add_topics() = topic;
    session.PrintJson(list);
    return;
  }
  PrintCopyTable(session, topics);
  std::string notes;
  std::set<std::string> offsets_problems;
  for (const copy::CopyStatus& topic : topics) {
    if (!topic.problem().empty()) notes += topic.topic() + ": " + topic.problem() + "\n";
    for (const v1::CopyHole& hole : topic.copy().holes()) {
      const std::string text = copy::DescribeHole(hole);
      if (!topic.problem().starts_with(text)) notes += topic.topic() + ": " + text + (hole.accepted() ? " (accepted)\n" : "\n");
    }
    const bool reported = topic.state() != mirror::v1::COPY_STATE_PROMOTED && topic.state() != mirror::v1::COPY_STATE_STALE;
    if (reported && !topic.report().offsets_problem().empty()) offsets_problems.insert(topic.report().offsets_problem());
  }
  for (const std::string& problem : offsets_problems) notes += "committed offsets: " + problem + "\n";
  if (!notes.empty()) session.out() << "\n" << notes;
}

void PrintComparisons(Session& session, const mirror::v1::TopicComparisons& result) {
  if (session.json()) return session.PrintJson(result);
  Table table({"TOPIC", "RESULT", "COMPARED", "LAG"});
  std::string notes;
  for (const mirror::v1::TopicComparison& topic : result.topics()) {
    table.Add({topic.topic(), topic.differences().empty() ? "equal" : "different", std::to_string(topic.compared_records()),
               std::to_string(topic.lag_records())});
    for (const std::string& difference : topic.differences()) notes += topic.topic() + ": " + difference + "\n";
  }
  table.Print(session.out());
  if (!notes.empty()) session.out() << "\n" << notes;
}

}  // namespace flotilla::cli
