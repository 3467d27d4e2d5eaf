-- Answer: ap-session
-- A user reads a post and replies later, perhaps at another node. That needs a session.
local last_read = {}
operation("post", 1, function() db.call("SET", "post/" .. math.random(1e6), "text") end)
query("read", 998, function(op)
  local number = math.random(1e6)
  local post, reply = unpack(db.call("MGET", "post/" .. number, "reply/" .. number))
  if post then last_read[op.user] = number end
  op.is_orphan = reply and not post
end)
operation("reply", 1, function(op)
  if not last_read[op.user] then return false end
  db.call("SET", "reply/" .. last_read[op.user], "text")
end)
invariant("no reply without its post", function(ops)
  for _, op in ipairs(ops) do
    if op.is_orphan then
      violation("the post is missing", op)
    end
  end
end)
