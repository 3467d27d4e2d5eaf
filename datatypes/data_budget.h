// Runs data commands within a request's budget. The commands need no checks of their own.
//
// A command sees a DataStore that charges every row that it reads or writes. The first access over
// the limit ends the command. Its earlier writes remain, so the caller must roll them back.
#pragma once

#include <functional>

#include "datatypes/data_command.h"
#include "datatypes/request_budget.h"

namespace capstan {

// The rows that `command` reads count as held until it returns. It is ended by an exception, so
// `command` itself must own no resources if it is compiled without exceptions.
void run_within(RequestBudget& budget, DataStore& store,
                const std::function<void(DataStore&)>& command);

// The result is meaningless if the budget is exceeded. The caller charges it if it keeps it.
DataResult run_data(RequestBudget& budget, DataStore& store, const DataRequest& request);

// The bytes that the request of a running command has written so far; 0 without a budget.
std::uint64_t written_by_request(const DataStore& store);

}  // namespace capstan
