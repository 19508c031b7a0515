#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "flotilla/v1/cluster.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kGetOwnRackTraffic = "/flotilla.internal.v1.AccessService/GetOwnRackTraffic";
constexpr int kRackTrafficRowsMax = 1000;

class RackTrafficCalls final : public CallService {
 public:
  explicit RackTrafficCalls(const MemberContext& member) : member_(member) {
    member_.board.Register(this, &RackTrafficCalls::Get);
    member_.board.RegisterCall<OwnCall>([this](const OwnCall& call) { call.Respond(Own()); }, {.name = kGetOwnRackTraffic});
  }

 private:
  using OwnCall = Call<v1::GetRackTrafficRequest, v1::GetRackTrafficResponse>;

  v1::GetRackTrafficResponse Own() const {
    v1::GetRackTrafficResponse own;
    for (const auto& [key, bytes] : member_.dispatcher.rack_traffic().bytes().clients) {
      const auto sum = [&bytes](size_t crossing) { return static_cast<int64_t>(bytes.produce.at(crossing) + bytes.fetch.at(crossing)); };
      v1::RackTraffic& row = *own.add_clients();
      row.set_user(key.first);
      row.set_client_rack(key.second);
      row.set_local_size_bytes(sum(ClientRackBytes::kLocal));
      row.set_remote_size_bytes(sum(ClientRackBytes::kRemote));
      row.set_unknown_size_bytes(sum(ClientRackBytes::kUnknown));
    }
    return own;
  }

  void Get(PendingCall call, const v1::GetRackTrafficRequest& request) {
    CallOtherNodes(member_, kGetOwnRackTraffic, request, std::bind_front(&RackTrafficCalls::Respond, this, call));
  }

  void Respond(PendingCall call, const std::vector<std::string>& of_others) const {
    v1::GetRackTrafficResponse all = Own();
    for (const std::string& bytes : of_others) all.MergeFromString(bytes);
    std::map<std::pair<std::string, std::string>, v1::RackTraffic> sums;
    for (const v1::RackTraffic& row : all.clients()) {
      const auto [at, first] = sums.try_emplace({row.user(), row.client_rack()}, row);
      if (first) continue;
      at->second.set_local_size_bytes(at->second.local_size_bytes() + row.local_size_bytes());
      at->second.set_remote_size_bytes(at->second.remote_size_bytes() + row.remote_size_bytes());
      at->second.set_unknown_size_bytes(at->second.unknown_size_bytes() + row.unknown_size_bytes());
    }
    std::multimap<int64_t, const v1::RackTraffic*, std::greater<>> costliest;
    for (const auto& [key, row] : sums) costliest.emplace(row.remote_size_bytes() + row.unknown_size_bytes(), &row);
    v1::GetRackTrafficResponse response;
    for (const auto& [bytes, row] : costliest) {
      if (response.clients_size() < kRackTrafficRowsMax) *response.add_clients() = *row;
    }
    call.RespondWith(response);
  }

  const MemberContext member_;
};

}  // namespace

std::unique_ptr<CallService> MakeRackTrafficCalls(const AccessContext& context) {
  return std::make_unique<RackTrafficCalls>(context.member);
}

}  // namespace flotilla::broker
