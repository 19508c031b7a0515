// Filters, decodes and formats the records of one request. Reference parameters outlive the task.
//
//   const Task<void> prepare = renderer.Prepare(services, caller, message);
//   co_await prepare;
//   const Task<void> render = renderer.Run(services, [&] { if (renderer.Select(record)) json = renderer.Json(partition, record); });
//   co_await render;
#pragma once

#include <functional>
#include <string>

#include "client/gateway/http/context.h"
#include "client/gateway/http/records/read_query.h"

namespace flotilla::gateway::web {

class RecordRenderer {
 public:
  // The references outlive the renderer.
  RecordRenderer(const std::string& topic, const RecordFormat& format, const RecordFilter& filter)
      : topic_(topic), format_(format), filter_(filter), decoder_(topic, format.decoding, schemas_.Finder()) {}
  RecordRenderer(const RecordRenderer&) = delete;

  // Looks up the schemas of an uncompressed message.
  Task<void> Prepare(const Services& services, Caller& caller, const client::FetchedMessage& message);
  // Runs `job` on a worker if records are decoded, and else at once. Only a job calls the methods below.
  Task<void> Run(const Services& services, std::function<void()> job);

  // Whether the record matches the filter.
  bool Select(const client::RecordCursor& record);
  // Of the record that was selected last.
  std::string Json(int32_t partition, const client::RecordCursor& record) const;
  size_t SizeOf(const client::RecordCursor& record) const;
  // The job has decoded its share, and should select no more records.
  bool is_job_full() const;

 private:
  const std::string& topic_;
  const RecordFormat& format_;
  const RecordFilter& filter_;
  SchemaSet schemas_;
  MonotonicTime schemas_expire_at_;
  schemas::RecordDecoder decoder_;
  const cli::DecodedRecord* decoded_ = nullptr;
  size_t work_before_job_ = 0;
};

}  // namespace flotilla::gateway::web
