-- Answer: ap-session
-- Read-your-writes is a session guarantee.
operation("save", 1, function(op) db.call("SET", "draft/" .. op.user, op.id) end)
query("load", 999, function(op) op.saw = db.call("EXISTS", "draft/" .. op.user) end)
invariant("users see their drafts", function(ops)
  for _, b in ipairs(ops) do
    for _, a in ipairs(b.saw and ops or {}) do
      if a.name == "save" and a.ok and a.user == b.user and a.id < b.id and b.saw == 0 then
        violation("the draft is missing", a, b)
      end
    end
  end
end)
