-- The triggers that log changed rows, and the functions that read and undo the log. See postgresql_backend.py.
--
-- Advisory locks:
--   (1396787009, 1)    the process that tests the database
--   (1396787009, 2)    the statement that resets the database if that process dies; see postgresql_guard.py
--   (1396787009, 3)    shared by the transactions that write between runs. A run waits for them.
--   (1396787010, pid)  marks a session as one of the current run; with 0, all sessions

CREATE SCHEMA sagaproof;
GRANT USAGE ON SCHEMA sagaproof TO PUBLIC;
CREATE UNLOGGED TABLE sagaproof.log (id bigserial, relation regclass, old text, new text);
CREATE UNLOGGED TABLE sagaproof.sequences_before (name text, last bigint, is_called boolean);

-- When the latest run was reset, in microseconds; the maximum until then. Unlike a row, it ignores snapshots.
CREATE SEQUENCE sagaproof.reset_at;

CREATE FUNCTION sagaproof.is_marked(pid int) RETURNS boolean LANGUAGE sql AS $$
    SELECT CASE WHEN pg_try_advisory_lock_shared(1396787010, pid)
        THEN NOT pg_advisory_unlock_shared(1396787010, pid) ELSE true END
$$;

-- Another program may not write during a run: it could build on rows that the reset takes away.
CREATE FUNCTION sagaproof.admit_other() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(1396787009, 3);
    IF (SELECT last_value FROM sagaproof.reset_at) > extract(epoch FROM statement_timestamp()) * 1e6 THEN
        IF NOT pg_try_advisory_lock_shared(1396787009, 2) THEN
            RAISE object_in_use USING MESSAGE = 'sagaproof is running a test on this database',
                HINT = 'Try again when it has ended, or give the tests a database of their own.';
        END IF;
        PERFORM pg_advisory_unlock_shared(1396787009, 2);
        PERFORM setval('sagaproof.reset_at', 1);  -- the run has died unguarded, and its log is now out of date
    END IF;
END $$;

CREATE VIEW sagaproof.tables AS
SELECT c.oid::regclass AS relation
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition
    AND n.nspname NOT LIKE 'pg\_%' AND n.nspname NOT IN ('information_schema', 'sagaproof')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e');
GRANT SELECT ON sagaproof.tables TO PUBLIC;

CREATE VIEW sagaproof.sequences AS
SELECT format('%I.%I', schemaname, sequencename) AS name,
    coalesce(last_value, start_value) AS last, last_value IS NOT NULL AS is_called
FROM pg_sequences WHERE schemaname <> 'sagaproof' AND schemaname NOT LIKE 'pg\_%';

CREATE FUNCTION sagaproof.key(relation regclass) RETURNS name[] LANGUAGE sql STABLE AS $$
    SELECT array_agg(attname ORDER BY array_position(indkey::int2[], attnum))
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY(indkey)
    WHERE indrelid = relation AND indisprimary
$$;

CREATE FUNCTION sagaproof.changed() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    root regclass := coalesce(pg_partition_root(TG_RELID), TG_RELID);
BEGIN
    -- The session that holds the marks cannot see them.
    IF current_setting('sagaproof.is_own', true) IS NULL
        AND NOT (sagaproof.is_marked(0) OR sagaproof.is_marked(pg_backend_pid())) THEN
        PERFORM sagaproof.admit_other();
        RETURN NULL;
    ELSIF TG_LEVEL = 'STATEMENT' AND TG_OP <> 'TRUNCATE' THEN
        RETURN NULL;
    END IF;
    IF to_regclass('pg_temp.sagaproof_pending') IS NULL THEN
        CREATE TEMP TABLE sagaproof_pending (id bigint, relation regclass, old jsonb, new jsonb) ON COMMIT DELETE ROWS;
    END IF;
    IF TG_OP = 'TRUNCATE' THEN
        EXECUTE format('INSERT INTO sagaproof.log (relation, old) SELECT $1, (t.*)::text FROM %s t', root) USING root;
        EXECUTE format('INSERT INTO pg_temp.sagaproof_pending SELECT nextval(''sagaproof.log_id_seq''), $1, '
            'to_jsonb(t.*) FROM %s t', root) USING root;
    ELSE
        INSERT INTO sagaproof.log (relation, old, new) VALUES (TG_RELID, OLD::text, NEW::text);
        INSERT INTO pg_temp.sagaproof_pending VALUES (nextval('sagaproof.log_id_seq'), root, to_jsonb(OLD), to_jsonb(NEW));
    END IF;
    RETURN NULL;
END $$ SET timezone = 'UTC' SET datestyle = 'ISO' SET extra_float_digits = 3;

CREATE FUNCTION sagaproof.pending() RETURNS json LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    IF to_regclass('pg_temp.sagaproof_pending') IS NULL THEN
        RETURN NULL;
    END IF;
    RETURN (SELECT json_agg(json_build_array(relation::oid::bigint, old, new) ORDER BY id) FROM pg_temp.sagaproof_pending);
END $$;

CREATE FUNCTION sagaproof.forget() RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    IF to_regclass('pg_temp.sagaproof_pending') IS NOT NULL THEN
        DELETE FROM pg_temp.sagaproof_pending;
    END IF;
END $$;

CREATE FUNCTION sagaproof.watch() RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    one regclass;
BEGIN
    FOR one IN SELECT relation FROM sagaproof.tables
        WHERE NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = relation AND tgname = '!sagaproof')
    LOOP
        -- The name sorts first, so the row is logged before a foreign key or another trigger reacts to it.
        EXECUTE format('CREATE TRIGGER "!sagaproof" AFTER INSERT OR UPDATE OR DELETE ON %s '
            'FOR EACH ROW EXECUTE FUNCTION sagaproof.changed()', one);
        EXECUTE format('CREATE TRIGGER "!sagaproof statement" BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON %s '
            'EXECUTE FUNCTION sagaproof.changed()', one);
    END LOOP;
END $$;

CREATE FUNCTION sagaproof.begin_run() RETURNS void LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(1396787009, 3);
    DELETE FROM sagaproof.log;
    DELETE FROM sagaproof.sequences_before;
    INSERT INTO sagaproof.sequences_before SELECT * FROM sagaproof.sequences;
$$;

CREATE FUNCTION sagaproof.undo() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    entry record;
    same text;
    columns text;
BEGIN
    FOR entry IN SELECT * FROM sagaproof.log WHERE relation::oid IN (SELECT oid FROM pg_class) ORDER BY id DESC LOOP
        IF entry.new IS NOT NULL THEN
            SELECT coalesce(string_agg(format('t.%1$I = ($1::%2$s).%1$I', name, entry.relation), ' AND '), '(t.*)::text = $1')
                INTO same FROM unnest(sagaproof.key(entry.relation)) name;
            EXECUTE format('DELETE FROM ONLY %1$s WHERE ctid = (SELECT ctid FROM ONLY %1$s t WHERE %2$s LIMIT 1)',
                entry.relation, same) USING entry.new;
        END IF;
        IF entry.old IS NOT NULL THEN
            SELECT string_agg(quote_ident(attname), ', ') INTO columns FROM pg_attribute
                WHERE attrelid = entry.relation AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
            EXECUTE format('INSERT INTO %1$s (%2$s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM (SELECT ($1::%1$s).*) t',
                entry.relation, columns) USING entry.old;
        END IF;
    END LOOP;
    DELETE FROM sagaproof.log;
END $$ SET timezone = 'UTC' SET datestyle = 'ISO' SET extra_float_digits = 3;

CREATE FUNCTION sagaproof.rewind() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    one record;
BEGIN
    FOR one IN SELECT before.*, now.name AS sequence, now.last >= before.last AS has_advanced
        FROM sagaproof.sequences now LEFT JOIN sagaproof.sequences_before before USING (name)
        WHERE (now.last, now.is_called) IS DISTINCT FROM (before.last, before.is_called)
    LOOP
        -- The open transaction of another program may have drawn a number.
        CONTINUE WHEN one.has_advanced AND EXISTS (
            SELECT FROM pg_locks other WHERE relation = one.sequence::regclass AND pid <> pg_backend_pid()
                AND NOT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND classid = 1396787010
                    AND objid::int IN (0, other.pid))
        );
        IF one.name IS NULL THEN
            EXECUTE format('ALTER SEQUENCE %s RESTART', one.sequence);
        ELSE
            PERFORM setval(one.name, one.last, one.is_called);
        END IF;
    END LOOP;
END $$;

-- Reset a run that its process has not reset.
CREATE FUNCTION sagaproof.rescue() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT last_value FROM sagaproof.reset_at) = 9223372036854775807 THEN
        LOCK sagaproof.log;  -- a commit may be under way
        SET LOCAL session_replication_role = replica;
        PERFORM sagaproof.undo();
        IF EXISTS (SELECT FROM sagaproof.sequences_before) THEN  -- a crash of the server empties it
            PERFORM sagaproof.rewind();
        END IF;
        DELETE FROM sagaproof.sequences_before;
    END IF;
END $$;
