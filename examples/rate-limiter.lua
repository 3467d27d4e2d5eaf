-- capstan compare --workload=rate-limiter --levels=all
workload {
  description = "An API admits five calls per tenant in each second",
  duration = "8s",
  rate = 30,  -- operations per second per node
  network = { rtt = "40ms" },
  fault = { kind = "partition", nodes = "n1", at = "3s", ["for"] = "3s" },
}

local LIMIT, TENANTS = 5, 8

local function window_of(op)
  return "calls/" .. math.random(TENANTS) .. "/" .. math.floor(op.start)
end

query("usage", 1, function(op) db.call("GET", window_of(op)) end)

operation("call", 4, function(op)
  op.window = window_of(op)
  local replies = db.multi { { "INCR", op.window }, { "EXPIRE", op.window, 60 } }
  return replies[1] <= LIMIT  -- false: declined
end)

invariant("the limit holds", function(ops)
  local admitted = {}
  for _, op in ipairs(ops) do
    if op.name == "call" and op.ok then
      local calls = admitted[op.window] or {}
      admitted[op.window] = calls
      table.insert(calls, op)
      if #calls > LIMIT then
        violation(op.window .. " admitted " .. #calls .. " calls", unpack(calls))
      end
    end
  end
end)
