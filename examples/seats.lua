-- capstan compare --workload=seats --levels=all
workload {
  description = "Buyers compete for seats that go on sale one after another",
  duration = "8s",
  rate = 20,  -- operations per second per node
  crdt = true,  -- db.model is "crdt" for seats in escrow: one node holds the right to sell each
  accept = "disk-loss",  -- a sale may be lost together with the only disk that holds it
  network = { rtt = "40ms" },
  fault = { kind = "partition", nodes = "n1", at = "3s", ["for"] = "3s" },
}

local SEATS = 150

local function seat_on_sale(op)
  return "seat/" .. (math.floor(op.start * 15) + math.random(3)) % SEATS + 1
end

setup(function()
  if db.model ~= "crdt" then return end
  for seat = 1, SEATS do
    db.use_node(seat % db.nodes + 1)
    db.call("BOUNDED.ADD", "seat/" .. seat, 1)
  end
end)

query("look", 1, function(op)
  db.call(db.model == "crdt" and "BOUNDED.GET" or "GET", seat_on_sale(op))
end)

operation("book", 1, function(op)
  op.seat = seat_on_sale(op)
  if db.model == "crdt" then
    return type(db.pcall("BOUNDED.TAKE", op.seat, 1)) ~= "table"  -- an error means sold
  end
  if db.read_for_update("GET", op.seat) then return false end  -- declined: sold
  db.call("SET", op.seat, "buyer " .. op.id)
end)

invariant("no double booking", function(ops)
  local sold = {}
  for _, op in ipairs(ops) do
    if op.name == "book" and op.ok then
      if sold[op.seat] then violation(op.seat .. " was sold twice", sold[op.seat], op) end
      sold[op.seat] = op
    end
  end
end)
