-- Answer: ap-local
-- Two sets that always change in one transaction merge in the same way.
for name, command in pairs { befriend = "SADD", unfriend = "SREM" } do
  operation(name, 1, function(op)
    op.other = math.random(1e6)
    db.multi { { command, "friends/" .. op.user, op.other },
      { command, "friends/" .. op.other, op.user } }
  end)
end
invariant("friendship is mutual", function(ops)
  for _, op in ipairs(ops) do
    local both = db.multi { { "SISMEMBER", "friends/" .. op.user, op.other },
      { "SISMEMBER", "friends/" .. op.other, op.user } }
    if both[1] ~= both[2] then violation("a one-sided friendship", op) end
  end
end)
