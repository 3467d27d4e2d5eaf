-- Answer: cp-local
-- Write skew: each doctor checks the other and writes a different key.
local function key(shift, doctor) return "shift/" .. shift .. "/" .. doctor end
setup(function()
  for shift = 1, 500 do db.call("MSET", key(shift, 1), "on", key(shift, 2), "on") end
end)
operation("leave", 1, function(op)
  op.shift = math.random(500)
  local doctor = math.random(2)
  if not db.read_for_update("GET", key(op.shift, 3 - doctor)) then return false end
  db.call("DEL", key(op.shift, doctor))
end)
query("roster", 999, function() db.call("GET", key(math.random(500), 1)) end)
invariant("a doctor is on call", function(ops)
  for _, op in ipairs(ops) do
    if op.shift and db.call("EXISTS", key(op.shift, 1), key(op.shift, 2)) == 0 then
      violation("shift " .. op.shift .. " is empty", op)
    end
  end
end)
