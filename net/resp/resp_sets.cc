#include "net/resp/resp_sets.h"

#include <algorithm>
#include <random>
#include <utility>

#include "core/util/random.h"
#include "datatypes/element.h"

namespace capstan::net {
namespace {

std::unexpected<std::string> bad_syntax() { return resp_error("ERR syntax error"); }

std::string command_name(const RespArgs& args) {
  return std::string(find_resp_command(args[0])->name);
}

struct Parted {
  RespArgs keys, options;
};
// nullopt: there are not so many.
std::optional<Parted> parted(const RespArgs& args, std::size_t first, std::int64_t keys) {
  if (std::cmp_greater(keys, args.size() - first)) return std::nullopt;
  const auto begin = args.begin() + static_cast<std::ptrdiff_t>(first), end = begin + keys;
  return Parted{{begin, end}, {end, args.end()}};
}

// How scores are put together, as datatypes/data_joins.h has it.
struct Weighing {
  std::string together = "sum", factors;
  bool with_scores = false;
};
std::expected<Weighing, std::string> read_weighing(const Parted& parts, bool weighs, bool stores) {
  Weighing out;
  const RespArgs& options = parts.options;
  for (std::size_t i = 0; i < options.size(); ++i) {
    const std::size_t left = options.size() - i - 1;
    if (weighs && is_word(options[i], "weights") && left >= parts.keys.size()) {
      out.factors.clear();
      for (std::size_t n = 0; n < parts.keys.size(); ++n) {
        const std::string factor(options[++i]);
        if (!score_of(factor)) return resp_error("ERR weight value is not a float");
        out.factors += ' ' + factor;
      }
    } else if (weighs && is_word(options[i], "aggregate") && left > 0) {
      ++i;
      constexpr std::string_view kWords[] = {"sum", "min", "max"};
      const auto word =
          std::ranges::find_if(kWords, [&](auto one) { return is_word(options[i], one); });
      if (word == std::end(kWords)) return bad_syntax();
      out.together = *word;
    } else if (!stores && is_word(options[i], "withscores")) {
      out.with_scores = true;
    } else {
      return bad_syntax();
    }
  }
  return out;
}

}  // namespace

// The node that carries it out draws nothing by itself: all copies must draw alike.
Planned plan_random(const RespArgs& args) {
  static thread_local Rng rng{std::random_device{}()};
  const std::string seed = std::to_string(static_cast<std::int64_t>(rng.next()));
  RespArgs own(args.begin(), args.end());
  own.insert(own.begin() + 2, seed);
  return data_plan(command_name(args), own);
}

Planned plan_card(const RespArgs& args) {
  const auto keys = resp_number(args[1]);
  if (!keys || *keys <= 0) return resp_error("ERR numkeys should be greater than 0");
  const auto parts = parted(args, 2, *keys);
  if (!parts) return resp_error("ERR Number of keys can't be greater than number of args");
  const RespArgs& options = parts->options;
  if (!options.empty() && (options.size() != 2 || !is_word(options[0], "limit"))) {
    return bad_syntax();
  }
  const auto limit = options.empty() ? 0 : resp_number(options[1]);
  if (!limit || *limit < 0) return resp_error("ERR LIMIT can't be negative");
  const bool sorted = command_name(args) == "zintercard";
  const std::string most = std::to_string(*limit);
  const std::string count = "count:" + most;
  RespArgs own{args[0], sorted ? ByteView(count) : ByteView(most)};
  own.insert(own.end(), parts->keys.begin(), parts->keys.end());
  if (!sorted) return data_plan("sintercard", own);
  RespPlan plan = data_plan("zinter", own);
  // A member with release 0.1.0 answers a relayed request with the whole intersection.
  plan.say = [most = *limit, all = std::move(plan.say)](RespWriter& out, TxnResult& txn) mutable {
    const auto& result = std::get<DataResult>(txn.responses.at(0).result);
    const auto* found = std::get_if<std::vector<DataResult>>(&result.value);
    if (found == nullptr) return all(out, txn);
    const auto common = static_cast<std::int64_t>(found->size() / 2);
    out.number(most == 0 ? common : std::min(most, common));
  };
  return plan;
}

Planned plan_documents(const RespArgs& args) {
  RespArgs own(args.begin(), args.end());
  std::rotate(own.begin() + 1, own.end() - 1, own.end());
  return data_plan("json.mget", own);
}

Planned plan_join(const RespArgs& args) {
  const std::string name = command_name(args);
  const bool stores = name.ends_with("store");
  const std::size_t first = stores ? 3 : 2;
  const auto keys = resp_number(args[first - 1]);
  if (!keys) return not_a_number();
  if (*keys < 1) {
    return resp_error("ERR at least 1 input key is needed for '" + name + "' command");
  }
  const auto parts = parted(args, first, *keys);
  if (!parts) return bad_syntax();
  const auto how = read_weighing(*parts, !name.starts_with("zdiff"), stores);
  if (!how) return std::unexpected(how.error());
  const std::string text = how->together + how->factors;
  RespArgs own{args[0], text};
  if (stores) own.push_back(args[1]);
  own.insert(own.end(), parts->keys.begin(), parts->keys.end());
  RespPlan plan = data_plan(name, own);
  if (stores || how->with_scores) return plan;
  plan.say = [all = std::move(plan.say)](RespWriter& out, TxnResult& txn) mutable {
    const auto& result = std::get<DataResult>(txn.responses.at(0).result);
    const auto* found = std::get_if<std::vector<DataResult>>(&result.value);
    if (found == nullptr) return all(out, txn);
    out.array(found->size() / 2);
    for (std::size_t i = 0; i < found->size(); i += 2) {
      out.bulk(std::get<std::string>((*found)[i].value));
    }
  };
  return plan;
}

}  // namespace capstan::net
