-- Answer: cp-local
-- One use per household is a uniqueness constraint. The race needs two neighbouring users.
operation("redeem", 1, function(op)
  if math.random() > 0.001 then return false end
  local code = ""
  for _ = 1, 6 do code = code .. string.char(math.random(65, 90)) end
  op.key = "used/" .. math.ceil(op.user / 2) .. "/" .. code
  if db.read_for_update("EXISTS", op.key) == 1 then return false end
  db.call("SET", op.key, 1)
end)
query("browse", 9, function() db.call("GET", "offer/" .. math.random(1e6)) end)
invariant("one use per household", function(ops)
  local used = {}
  for _, op in ipairs(ops) do
    if op.ok and op.key then
      if used[op.key] then violation(op.key .. " was used twice", used[op.key], op) end
      used[op.key] = op
    end
  end
end)
