// What the HTTP routes and the schema registry need of the cluster. Every call is made as `caller`. Event loop thread only. Reference
// parameters outlive the task.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "client/gateway/cluster/partition_reads.h"

namespace flotilla::gateway {

class Backend {
 public:
  virtual ~Backend() = default;

  // As Cluster::CallRaw.
  virtual Task<client::Result<Bytes>> CallRaw(Caller& caller, const RawRequest& request, const CallOptions& options) = 0;
  // As MetadataCache::Describe, for one topic. Always asks the cluster.
  virtual Task<client::Result<TopicPointer>> Describe(Caller& caller, std::string topic) = 0;
  // As MetadataCache::FindSettings. A backend without a cache describes the topic.
  virtual Task<client::Result<TopicPointer>> FindSettings(Caller& caller, const v1::TopicRef& topic) {
    return Describe(caller, topic.name());
  }
  // Reads committed records: PartitionReader::ReadAvailable if `poll.wait` is zero, else PartitionReader::Poll.
  virtual Task<void> Read(Caller& caller, std::span<PartitionRead> reads, LongPoll poll) = 0;
  // For CallOptions::address, as NodePool::LeaderOf.
  virtual std::string LeaderOf(std::string_view topic, int32_t partition) const = 0;

  // As Cluster::Call, through CallRaw.
  Task<client::Error> Call(Caller& caller, const google::protobuf::Message& request, google::protobuf::Message& response,
                           const CallOptions& options);
};

class ClusterBackend final : public Backend {
 public:
  // The references outlive the backend.
  ClusterBackend(EventLoop& loop, Cluster& cluster, MetadataCache& metadata) : loop_(loop), cluster_(cluster), metadata_(metadata) {}

  Task<client::Result<Bytes>> CallRaw(Caller& caller, const RawRequest& request, const CallOptions& options) override;
  Task<client::Result<TopicPointer>> Describe(Caller& caller, std::string topic) override;
  Task<client::Result<TopicPointer>> FindSettings(Caller& caller, const v1::TopicRef& topic) override {
    return metadata_.FindSettings(caller, topic);
  }
  Task<void> Read(Caller& caller, std::span<PartitionRead> reads, LongPoll poll) override;
  std::string LeaderOf(std::string_view topic, int32_t partition) const override;

 private:
  EventLoop& loop_;
  Cluster& cluster_;
  MetadataCache& metadata_;
};

}  // namespace flotilla::gateway
