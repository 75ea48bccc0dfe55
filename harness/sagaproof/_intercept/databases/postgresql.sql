-- The triggers that log changed rows, and the functions that read and undo the log. See postgresql_backend.py.

CREATE SCHEMA sagaproof;
GRANT USAGE ON SCHEMA sagaproof TO PUBLIC;
CREATE UNLOGGED TABLE sagaproof.log (id bigserial, relation regclass, old text, new text);

CREATE VIEW sagaproof.tables AS
SELECT c.oid::regclass AS relation
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition
    AND n.nspname NOT LIKE 'pg\_%' AND n.nspname NOT IN ('information_schema', 'sagaproof')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e');
GRANT SELECT ON sagaproof.tables TO PUBLIC;

CREATE FUNCTION sagaproof.key(relation regclass) RETURNS name[] LANGUAGE sql STABLE AS $$
    SELECT array_agg(attname ORDER BY array_position(indkey::int2[], attnum))
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY(indkey)
    WHERE indrelid = relation AND indisprimary
$$;

CREATE FUNCTION sagaproof.changed() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    root regclass := coalesce(pg_partition_root(TG_RELID), TG_RELID);
BEGIN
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
        EXECUTE format('CREATE TRIGGER "!sagaproof truncate" BEFORE TRUNCATE ON %s '
            'EXECUTE FUNCTION sagaproof.changed()', one);
    END LOOP;
END $$;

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
