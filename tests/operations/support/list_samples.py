"""The templates of api_samples for list commands and blocking pops."""

# The timeouts are fixed and short, because a key may be empty.
LIST_FORMS = """
lpush|rpush|lpushx|rpushx <list> {<value>}
lpop|rpop|llen <list>
lpop|rpop <list> <count>
lrange|ltrim <list> <start> <stop>
lindex <list> <start>
lset <list> <start> <value>
lrem <list> <count> <member>
linsert <list> BEFORE <member> <value>
lpos <list> <member>
lpos <list> <member> RANK <stop> COUNT <count> MAXLEN <start>
lmove <list> <target> LEFT RIGHT
rpoplpush <list> <target>
lmpop # {<list>} LEFT COUNT <count>
zmpop # {<zset>} MIN COUNT <count>
blpop|brpop {<list>} 0.001
blmove <list> <target> LEFT RIGHT 0.001
brpoplpush <list> <target> 0.001
blmpop 0.001 # {<list>} RIGHT COUNT <count>
bzpopmin|bzpopmax {<zset>} 0.001
bzmpop 0.001 # {<zset>} MAX COUNT <count>
"""
