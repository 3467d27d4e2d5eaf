// Redis's commands on JSON documents (datatypes/data_command.h): maps within maps, with text, numbers
// and whatever else JSON has at their ends. Each value is a row of its own, named by its place:
//
//   {"name": "x", "in": {"a": 1}}     ""            {}
//                                     in            {}      names within names end as keys do
//                                     in, a         1       (put_name in core/util/coding.h)
//                                     name          "x"
//
// So sides of a cut that write to different places change different rows, and numbers add up. Where
// one wrote a value and the other something within that place, there is an object that has both,
// the value under the name "". An array is one value.
//
//   JSON.SET key path value [NX | XX]      JSON.GET key [path...]      JSON.MGET path key...
//   JSON.MERGE key path value              JSON.TYPE key [path]        JSON.OBJKEYS key [path]
//   JSON.NUMINCRBY key path number         JSON.DEL key [path]         JSON.OBJLEN key [path]
//   JSON.CLEAR key [path]
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

// What a document's values take, each with its whole path, when they are written.
inline constexpr std::size_t kDocumentBytesMax = 4 * kRequestBytesMax;
inline constexpr std::size_t kDocumentDepthMax = 128;

DataResult json_clear(DataStore& store, const Args& args);
DataResult json_del(DataStore& store, const Args& args);
DataResult json_get(DataStore& store, const Args& args);
DataResult json_merge(DataStore& store, const Args& args);
DataResult json_mget(DataStore& store, const Args& args);
DataResult json_numincrby(DataStore& store, const Args& args);
DataResult json_objkeys(DataStore& store, const Args& args);
DataResult json_objlen(DataStore& store, const Args& args);
DataResult json_set(DataStore& store, const Args& args);
DataResult json_type(DataStore& store, const Args& args);

}  // namespace capstan::data
