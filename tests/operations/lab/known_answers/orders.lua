-- Answer: ap-write-quorum
-- A write survives a lost disk only if another node has it.
operation("order", 1, function(op) db.call("SET", "order/" .. op.id, math.random(1e6)) end)
invariant("no lost order", function(ops)
  for _, op in ipairs(ops) do
    if op.ok and not db.call("GET", "order/" .. op.id) then
      violation("order " .. op.id .. " is lost", op)
    end
  end
end)
