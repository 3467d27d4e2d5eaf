-- capstan compare --workload=cart --levels=all
workload {
  description = "Shoppers add and remove items from several devices",
  duration = "8s",
  rate = 30,  -- operations per second per node
  crdt = true,  -- db.model is "lww" for a cart in one string, "crdt" for an add-wins set
  accept = "disk-loss",  -- an item may be lost together with the only disk that holds it
  network = { rtt = "40ms" },
  fault = { kind = "partition", nodes = "n1", at = "3s", ["for"] = "3s" },
}
local function any_cart() return "cart/" .. math.random(40) end
local function items_in(cart)  -- as one string: "<3><17>"
  if db.model == "lww" then return db.call("GET", cart) or "" end
  return table.concat(db.call("SMEMBERS", cart))
end

query("view", 4, function() items_in(any_cart()) end)

operation("add", 4, function(op)
  op.cart, op.added = any_cart(), "<" .. op.id .. ">"
  if db.model ~= "lww" then return db.call("SADD", op.cart, op.added) end
  db.call("SET", op.cart, items_in(op.cart) .. op.added)
end)

operation("remove", 2, function(op)
  op.cart = any_cart()
  local items = items_in(op.cart)
  op.removed = items:match("<%d+>")
  if not op.removed then return false end  -- declined: the cart is empty
  if db.model ~= "lww" then return db.call("SREM", op.cart, op.removed) end
  db.call("SET", op.cart, items:sub(#op.removed + 1))
end)

local function check(ops, is_wrong, message)
  local final, writes, removed = {}, {}, {}
  for _, op in ipairs(ops) do
    if op.removed and op.outcome ~= "failed" then removed[op.removed] = true end
    if op.cart and op.ok then writes[#writes + 1] = op end
  end
  for _, op in ipairs(writes) do
    final[op.cart] = final[op.cart] or items_in(op.cart)
    local item, rival = op.added or op.removed, nil  -- rival: the nearest other write
    local function gap(other) return other and math.abs(other.start - op.start) or math.huge end
    if is_wrong(op, final[op.cart]:find(item), removed[item]) then
      for _, other in ipairs(writes) do
        if other ~= op and other.cart == op.cart and gap(other) < gap(rival) then rival = other end
      end
      violation(message:format(item, op.cart), op, rival)
    end
  end
end

invariant("no lost item", function(ops)
  check(ops, function(op, kept, gone) return op.added and not (kept or gone) end, "%s is not in %s")
end)
invariant("no removed item returns", function(ops)
  check(ops, function(op, kept) return op.removed and kept end, "%s is back in %s")
end)
