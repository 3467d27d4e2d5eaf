-- Answer: ap-session
-- The only writer needs to read its own writes.
local written = 0
operation("score", 1, function(op)
  if op.user ~= 7 then return false end
  local runs = tonumber(db.call("GET", "runs/home") or 0)
  op.missed = runs < written
  db.call("SET", "runs/home", runs + 1)
  written = runs + 1
end)
query("watch", 999, function() db.call("GET", "runs/home") end)
invariant("no run is dropped", function(ops)
  for _, op in ipairs(ops) do
    if op.missed then
      violation("the scorekeeper read an old score", op)
    end
  end
end)
