-- Answer: cp-bounded
-- A grace period bounds staleness, and a revocation must survive a lost disk.
operation("revoke", 1, function(op)
  op.key = "revoked/" .. math.random(1e6)
  db.call("SET", op.key, 1)
end)
query("admit", 999, function(op)
  op.key = "revoked/" .. math.random(1e6)
  op.admitted = not db.call("GET", op.key)
end)
invariant("revoked after the grace period", function(ops)
  local revoked = {}
  for _, op in ipairs(ops) do
    local first = revoked[op.key]
    if op.ok and op.name == "revoke" then revoked[op.key] = first or op end
    if op.admitted and first and op.start > first.finish + 7200 then
      violation("a revoked token was admitted", first, op)
    end
  end
end)
