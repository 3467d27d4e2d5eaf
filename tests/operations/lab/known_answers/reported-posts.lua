-- Answer: ap-quorum cp
-- A reader must see every acknowledged report. The writer's replies show no count.
local MAX = 100
operation("report", 1, function(op)
  op.key = "reports/" .. math.random(1e6)
  db.call("SADD", op.key, op.id)
end)
query("show", 9, function(op)
  op.key = "reports/" .. math.random(1e6)
  op.shown = db.call("SCARD", op.key) < MAX
end)
invariant("hidden after many reports", function(ops)
  for _, show in ipairs(ops) do
    local count = 0
    for _, op in ipairs(show.shown and ops or {}) do
      if op.name == "report" and op.ok and op.key == show.key and op.finish < show.start then
        count = count + 1
      end
    end
    if count >= MAX then violation("still shown", show) end
  end
end)
