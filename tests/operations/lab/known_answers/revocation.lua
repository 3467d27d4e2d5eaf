-- Answer: ap-bounded
-- A revocation may take five minutes, which is a bound on staleness.
workload { accept = "disk-loss" }
operation("revoke", 1, function(op)
  op.token = math.random(1e9)
  db.call("SADD", "revoked/all", op.token)
end)
query("admit", 999, function(op)
  op.token = math.random(1e9)
  return db.call("SISMEMBER", "revoked/all", op.token) == 0
end)
invariant("revoked within five minutes", function(ops)
  local revoked = {}
  for _, op in ipairs(ops) do
    local first = revoked[op.token]
    if op.ok and op.name == "revoke" then revoked[op.token] = first or op end
    if op.ok and op.name == "admit" and first and op.start - first.finish > 5 * 60 then
      violation("a revoked token was admitted", first, op)
    end
  end
end)
