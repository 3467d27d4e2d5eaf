-- Answer: ap-quorum cp-local cp
-- "Write mine, read yours" needs the read quorum to intersect the other user's write quorum.
-- A CP node that acknowledges a write has applied all earlier ones, so a local read suffices there.
workload { client = { users = 1000 } }
operation("like", 1, function(op)
  op.other = math.random(1000)
  if op.other == op.user then return false end
  db.call("SADD", "likes:" .. op.user, op.other)
  op.matched = db.call("SISMEMBER", "likes:" .. op.other, op.user) == 1
end)
invariant("two people who like each other match", function(ops)
  local likes, matches = {}, {}
  for _, op in ipairs(ops) do
    if op.ok then likes[op.user .. " " .. op.other] = op end
    if op.matched then matches[op.user .. " " .. op.other] = true end
  end
  for pair, op in pairs(likes) do
    local back = op.other .. " " .. op.user
    if likes[back] and not matches[pair] and not matches[back] then
      violation("no match of " .. pair, op, likes[back])
    end
  end
end)
