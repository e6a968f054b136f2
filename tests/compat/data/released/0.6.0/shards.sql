SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.memberd_shards (
    service text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    value json NOT NULL,
    version bigint NOT NULL
);
INSERT INTO public.memberd_shards VALUES ('chat', 'lobby', '["hello","gr\u00fc\u00dfe \ud83d\ude00","\u0000"]', 2526656983924979);
INSERT INTO public.memberd_shards VALUES ('chat', 'zoë/7 ''a"', '{"z":1e+100,"a":[null,true,-9223372036854775808],"":{}}', 4790273022017018);
INSERT INTO public.memberd_shards VALUES ('chat', 'empty', '[]', 8054288762690995);
INSERT INTO public.memberd_shards VALUES ('carts', 'lobby', '7', 2628051223732945);
ALTER TABLE ONLY public.memberd_shards
    ADD CONSTRAINT memberd_shards_pkey PRIMARY KEY (key, service);
