-- Answer: ap-local
-- The stat watcher needs only eventual consistency.
operation("score", 1, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.runs = db.call("INCR", op.game)
end)
query("watch", 999, function(op)
  op.game = "runs/" .. math.random(1e6)
  op.saw = tonumber(db.call("GET", op.game) or 0)
end)
invariant("no invented run", function(ops)
  for _, read in ipairs(ops) do
    local runs = 0
    for _, op in ipairs(read.saw and ops or {}) do
      if op.name == "score" and op.game == read.game and op.start <= read.finish then
        runs = runs + 1
      end
    end
    if (read.saw or 0) > runs then violation("too many runs", read) end
  end
end)
