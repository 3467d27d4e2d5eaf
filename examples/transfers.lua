-- capstan compare --workload=transfers --levels=all
workload {
  description = "Customers transfer money between accounts",
  duration = "8s",
  rate = 15,  -- operations per second per node
  crdt = true,  -- db.model is "crdt" for balances in counters
  network = { rtt = "40ms" },
  fault = { kind = "partition", nodes = "n1", at = "3s", ["for"] = "3s" },
}
local INITIAL, accounts = 100, {}
for i = 1, 8 do accounts[i] = "account/" .. i end
setup(function() for _, account in ipairs(accounts) do db.call("SET", account, INITIAL) end end)

local function total()
  local sum = 0
  for _, balance in ipairs(db.call("MGET", unpack(accounts))) do sum = sum + balance end
  return sum
end
query("audit", 1, function(op) op.sum = total() end)

operation("transfer", 9, function(op)
  local first = math.random(#accounts)
  op.from, op.to = accounts[first], accounts[(first + math.random(#accounts - 2)) % #accounts + 1]
  op.amount = math.random(20, 100)
  local from, to = unpack(db.read_for_update("MGET", op.from, op.to))
  if from - op.amount < 0 then return false end  -- declined
  op.reads = { op.from .. "=" .. from, op.to .. "=" .. to }
  if db.model == "crdt" then
    return db.multi { { "DECRBY", op.from, op.amount }, { "INCRBY", op.to, op.amount } }
  end
  db.call("MSET", op.from, from - op.amount, op.to, to + op.amount)
end)

invariant("the total is constant", function(ops)
  local expected, seen, a, b = INITIAL * #accounts, {}, nil, nil  -- a and b read the same balance
  for _, op in ipairs(ops) do
    for _, read in ipairs(op.ok and op.reads or {}) do
      a, b, seen[read] = seen[read] or a, seen[read] and op or b, op
    end
    if op.sum and op.sum ~= expected then violation("an audit found " .. op.sum, a, b, op) end
  end
  if total() ~= expected then violation("the final total is " .. total(), a, b) end
end)
invariant("no overdraft", function(ops)
  local transfers = {}  -- by account
  for _, account in ipairs(accounts) do transfers[account] = {} end
  for _, op in ipairs(ops) do
    if op.from and (op.ok or op.outcome == "unknown") then table.insert(transfers[op.to], op) end
    if op.from and op.ok then table.insert(transfers[op.from], op) end
  end
  for _, op in ipairs(ops) do
    local left, all = INITIAL, {}  -- deposits count from their start, withdrawals at their end
    for _, t in ipairs(op.ok and transfers[op.from] or {}) do
      local sign = t.to == op.from and t.start <= op.finish and 1 or t.finish < op.finish and -1
      if sign then left, all = left + sign * t.amount, { t, unpack(all, 1, 4) } end
    end
    if left < (op.amount or 0) then violation(op.from .. " held " .. left, op, unpack(all)) end
  end
end)
