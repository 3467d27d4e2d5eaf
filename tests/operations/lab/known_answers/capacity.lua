-- Answer: cp-local
-- The size of a set is not invariant confluent. The race needs a nearly full course.
operation("enrol", 1, function(op)
  op.key = "course/" .. math.random(1e6)
  if db.read_for_update("SCARD", op.key) >= 40 then return false end
  db.call("SADD", op.key, op.id)
end)
invariant("at most 40 students", function(ops)
  for _, op in ipairs(ops) do
    if db.call("SCARD", op.key) > 40 then
      violation(op.key .. " is overbooked", op)
    end
  end
end)
